"""Masks the paths and queries of URLs, except for the parts that are known to be harmless.

Webhooks, legacy tokens and signed links keep their secret there, and nothing marks it as one.
"""

import re
from itertools import takewhile

from swimnomad.base.values import REDACTED

_HARMLESS_SEGMENTS = frozenset(
    """
    v1 v2 api loki prometheus swimnomad - acl agent alerts allocations autopilot bootstrap catalog
    check checks client config configuration connect coordinate datacenters debug deregister event
    events faults force-leave gossip health healthy host info ingester install job jobs join keyring
    kv leader leave list login member memberlist members metrics monitor node nodes operator peer
    peers policies policy pprof push query query_range raft ready regions register rights ring rtt
    self server servers service services session silences snapshot state status token tokens txn var
    """.split()  # noqa: SIM905 - a list would take a line for each word
) | {"", REDACTED}
"""The fixed words in the APIs of the products."""
_HARMLESS_PARAMETERS = frozenset(
    ("cached", "consistent", "dc", "index", "pretty", "recurse", "region", "stale", "wait", "wan")
)

_PART = rf"""(?:{REDACTED}|(?!,[a-z]{{1,20}}://)[^\s"\\<>])"""
"""A character of a URL. A comma before another URL separates the two."""
_URL = re.compile(
    rf"""://(?P<host>(?:{REDACTED}|[^\s"'\\<>/?\#,])++)(?P<rest>[/?\#]{_PART}*+)""", re.VERBOSE
)
_BARE_PATH = re.compile(rf"""(?P<rest>/(?<![^\s"'=`(]/){_PART}*+)""")
_BEFORE_REQUEST = re.compile(
    r"""(?:\b(?:GET|HEAD|PUT|POST|PATCH|DELETE) |(?i:ur[il])\W{1,6})\Z""", re.ASCII
)
_API_PATH = re.compile(r"/(?:v\d|api)/")
_SCENARIO_HOST = re.compile(r"(?:[\w{}-]+|127\.0\.0\.1)(?::[\w{}]+)?")
"""A node's name or a placeholder, with a port."""
_PARAMETER_NAME = re.compile(r"[a-z_]{1,30}=(?=[^=]|$)")
_PUNCTUATION = ".,;:!')]}`"


def mask_urls(text: str, *, keeps_nodes: bool) -> str:
    """Mask the URLs in a text, and the paths that are the target of a request.

    With `keeps_nodes`, only URLs of hosts with a domain or an IP address are masked, because the
    programs of a scenario reach nothing but its nodes.
    """

    def masked_url(found: re.Match[str]) -> str:
        is_kept = keeps_nodes and _SCENARIO_HOST.fullmatch(found["host"])
        return found[0] if is_kept else f"://{found['host']}{_masked(found['rest'])}"

    text = _URL.sub(masked_url, text)
    return text if keeps_nodes else _BARE_PATH.sub(_masked_request, text)


def _masked_request(found: re.Match[str]) -> str:
    """Mask a path, unless it may be that of a file."""
    before = found.string[max(found.start() - 12, 0) : found.start()]
    is_request = _API_PATH.match(found[0]) or _BEFORE_REQUEST.search(before)
    return _masked(found[0]) if is_request else found[0]


def _masked(rest: str) -> str:
    """Mask what follows the host of a URL. The punctuation of a sentence after it is kept."""
    url = rest.rstrip(_PUNCTUATION)
    target, _, fragment = url.partition("#")
    path, question_mark, query = target.partition("?")
    segments = path.split("/")
    kept = list(takewhile(_HARMLESS_SEGMENTS.__contains__, segments))
    return (
        "/".join(kept if kept == segments else [*kept, REDACTED])
        + question_mark
        + "&".join(map(_masked_parameter, query.split("&")))
        + (f"#{REDACTED}" if fragment else "")
        + rest.removeprefix(url)
    )


def _masked_parameter(parameter: str) -> str:
    if not parameter or parameter.partition("=")[0] in _HARMLESS_PARAMETERS:
        return parameter
    name = _PARAMETER_NAME.match(parameter)
    if name and name[0] == parameter:
        return parameter
    return (name[0] if name else "") + REDACTED
