"""Masks the secrets that can be recognized in logs and settings that we save, serve or quote.

Free text has no list of harmless values, so this is a best effort. For URLs and environment
variables, `url_masking.py` and `harmless_variables.py` have such lists.

Every repetition is bounded or is never rescanned, so the time is linear in the length of the text.
"""

import re
from collections.abc import Iterator, Mapping, Sequence
from urllib.parse import unquote
from weakref import WeakSet

from swimnomad.base.values import REDACTED
lazy from swimnomad.base.url_masking import mask_urls

_WORDS = ("pass", "token", "secret", "credential", "encrypt", "auth", "key", "bearer", "cookie")
_NAMED = re.compile(
    r"""(?:
      (?: (?P<password>pass(?:word|wd|phrase)) | token | secret(?:[_-]?id)? | credentials?
        | encrypt | auth(?:orization)? | (?:api|access|account|secret|private|encrypt)[_-]?key )
      (?: (?>\\*+["']|) [ \t]*+ [=:] [ \t]*+ \[?+ (?P<escape>\\*+) (?P<quote>["']) (?![,}\s])
        | (?: [ \t]++ = [ \t]*+ | = | :\[?+ (?!\d{1,5}\b) )          # not HOST:PORT
        | (?(password) (?: :[ \t]++ | (?<=-password)[ ] )
          | :[ \t]++ (?=basic[ ]|[a-z]*+[\d_@*+/=-]) (?!\d{1,5}\b) ) # not "bad token: timeout"
        | [ \t]++ \\*+ ["']?+ (?=[\w+/.-]{20}) (?=[^\s\d]{0,40}\d) ) # a flag, or a sentence
      (?>(?:basic|bearer)[ ]|) (?!true\b|false\b|null\b|(?(quote)$|[{\[]))
    | (?: key (?>\\*+["']|) [ \t=:]++ (?>\\*+["']|) | bearer[ ] )
      (?=[\w+/.-]{20}) (?=[\w+/.-]{0,40}(?-i:[A-Z\d]))               # not key=collectors/ring
    ) (?P<secret>(?(quote)
        (?>(?: (?P=escape)\\++["'] | \\++(?!["']) | (?!(?P=quote))[^"\\\n] )+)
      | (?>(?: (?! &\w{1,40}= | [,;:)}\]]{1,4}(?![^\s"'\\]) ) [^\s"'\\] )+) ))
    """,
    re.VERBOSE | re.IGNORECASE,
)
"""A value that follows a secret's name, in logfmt, JSON, HCL, YAML, a URL, a header or a flag."""
_HEADER = re.compile(
    r"""(?: x-[a-z-]{1,40}?-(?:token|key) (?>\\*+["']|) : [ \t]*+ \[?+ (?>\\*+["']|)
      | \bbearer [ \t]++ (?!(?-i:token|auth)[a-z]*+(?![\w+/=-]))   # not "no bearer token"
      | \bauthorization: [ \t]*+ (?:basic|token) [ \t]++
    ) (?!bearer[ ]) (?P<secret>[\w+/=~-](?:[\w+/=~.-]*[\w+/=~-])?)""",
    re.VERBOSE | re.IGNORECASE,
)
"""A credential in an HTTP header, which is masked however short or plain it is."""
_COOKIE = re.compile(r'\bcookie:[ \t]*+(?P<secret>[\w.-]++=[^\r\n\\"]*)', re.IGNORECASE)
"""All cookies in a header, since any of them may be a session."""
_USER = re.compile(r'://(?P<secret>(?:[^\s"/:\[]*+:(?!\d++[^\w@])[^\s"@]{1,256}+)?[^\s"/,]*)(?=@)')
"""The credentials in a URL. The password may contain slashes, as those of S3 do."""
_KEY = re.compile(r"(?<![\w+/])(?P<secret>[A-Za-z\d+/]{22}==|[A-Za-z\d+/]{43}=)(?![\w=])")
"""16 or 32 bytes in Base64, such as a gossip key."""
_PADDING = re.compile(r"=(?<=[A-Za-z\d+/]{22}=)")
_SECRET_VARIABLE = re.compile(
    r"""[^=]*? (?: pass(?:word|wd|phrase) | secret(?:_id|_key_base)? | token | credentials?
      | (?<![a-z]) (?:pass|pwd?|auth) | (?:api|access|secret|private|gossip)_?key | encrypt
      | key (?=[_\d]*=.{16})                                          # not LOCK_KEY=lease
    ) [_\d]* = (?!(?:true|false|none)$)""",
    re.VERBOSE | re.IGNORECASE,
)
_RANDOM_WORD = re.compile(
    r"(?<![a-z\d])(?:[a-f\d]{8}-[a-f\d-]{27}|(?=[a-z]*+\d)(?=\d*+[a-z])[a-z\d]{12,})", re.IGNORECASE
)
"""A UUID, or a long mixture of letters and digits."""
_SOURCE_NAME = re.compile(r"[\w.-]++:(?!//)(?P<secret>.+)@")
"""The password in a data source name, such as `user:password@tcp(db)/name`."""
_SECRET_LENGTH_MIN = 4
_PIECE = re.compile(r".{4,67}$|.{64}", re.MULTILINE)
"""Part of a secret, which is still found in one line or in a truncated message."""


class KnownSecrets:
    """The secrets in a program's variables. While this exists, `redact` masks them anywhere."""

    def __init__(self, variables: Mapping[str, str]) -> None:
        self.pieces = {piece for one in _secrets_in(variables) for piece in _PIECE.findall(one)}
        if self.pieces:
            _known.add(self)

    def __enter__(self) -> None:
        """Limit the masking to a block."""

    def __exit__(self, *_: object) -> None:
        _known.discard(self)


_known = WeakSet[KnownSecrets]()


def _secrets_in(variables: Mapping[str, str]) -> Iterator[str]:
    for name, value in variables.items():
        if _SECRET_VARIABLE.match(f"{name}={value}"):
            yield value
            yield from re.split(r"""[\s"'\\]""", value)  # A pattern masks only its first word.
        yield from _RANDOM_WORD.findall(value)
        if found := _SOURCE_NAME.match(value):
            yield found["secret"]
        for pattern in (_NAMED, _HEADER):
            yield from (found["secret"] for found in pattern.finditer(value))
        for found in _USER.finditer(value):
            password = found["secret"].partition(":")[2]
            yield from (password, unquote(password))


def redact(text: str, *, of_program: bool = False) -> str:
    """Mask tokens, keys, passwords and most of each URL. Call this before truncating.

    Set `of_program` for the text of a scenario's own program, to keep its requests to other nodes.
    """
    text = _USER.sub(_masked, text)
    # The two conditions spare most log lines the slow patterns.
    if any(map(text.lower().__contains__, _WORDS)):
        for pattern in (_NAMED, _HEADER, _COOKIE):
            text = pattern.sub(_masked, text)
    text = _KEY.sub(_masked, text) if _PADDING.search(text) else text
    text = mask_urls(text, keeps_nodes=of_program) if "/" in text else text
    # This comes last, since a secret such as `password` would hide the name of another.
    return _without_known(text) if _known else text


def redact_bytes(data: bytes, *, of_program: bool = False) -> bytes:
    """Apply `redact` to UTF-8, and keep any invalid bytes."""
    text = redact(data.decode(errors="surrogateescape"), of_program=of_program)
    return text.encode(errors="surrogateescape")


def redact_variable(name: str, value: str) -> str:
    """Apply `redact` to a program's setting, and mask all of it if the name is a secret's."""
    is_secret = len(value) >= _SECRET_LENGTH_MIN and _SECRET_VARIABLE.match(f"{name}={value}")
    return REDACTED if is_secret else redact(value, of_program=True)


def redact_arguments(words: Sequence[str]) -> tuple[str, ...]:
    """Apply `redact_variable` to a command line, in which a flag names its value."""
    masked = []
    for before, word in zip(("", *words), words, strict=False):
        flag, equals, value = word.partition("=")
        if word.startswith("-") and equals:
            masked.append(f"{flag}={redact_variable(flag.replace('-', '_'), value)}")
        elif before.startswith("-") and "=" not in before and not word.startswith("-"):
            masked.append(redact_variable(before.replace("-", "_"), word))
        else:
            masked.append(redact(word, of_program=True))
    return tuple(masked)


def _without_known(text: str) -> str:
    pieces = {piece for secrets in _known for piece in secrets.pieces if piece in text}
    for piece in sorted(pieces, key=lambda piece: (-len(piece), piece)):
        text = text.replace(piece, REDACTED)
    return text


def _masked(found: re.Match[str]) -> str:
    return found[0].removesuffix(found["secret"]) + REDACTED
