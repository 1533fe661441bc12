"""MetalLB's speakers, whose timings come from a profile or, since 0.16, from a JSON file.

Source: metallb/metallb, internal/speakerlist/speakerlist.go, New and tryToLoadMemberListConfig.
"""

import json
from collections.abc import Mapping

from swimnomad.products.go_libraries import MEMBERLIST
from swimnomad.products.layout import ConfigLayout
from swimnomad.products.log_format import LogFormat
from swimnomad.products.product import Product, ProductHints, Profile
from swimnomad.products.syntax import plain

_FIELDS = {
    name: own for name, own in MEMBERLIST.settings.items() if name != "dead_node_reclaim_time"
}


def _syntax(product: Product, changed: Mapping[str, object], profile: Profile) -> str:
    """Return the flag for a profile, or `config.json`, which must have every field."""
    if not changed:
        return "--ml-wan-config\n" if profile == "wan" else ""
    values = product.values(changed, profile)
    values["stream_pings"] = not values["stream_pings"]
    fields = plain({field: values[name] for name, field in _FIELDS.items()})
    fields |= {"HandoffQueueDepth": 1024, "QueueCheckInterval": "30s"}
    return json.dumps(fields, indent=2) + "\n"


_LOGS = LogFormat(
    marks=r'"component": ?"Member[Ll]ist"|MetalLB speaker|"node event"',
    starting="MetalLB speaker starting",
    stopping="starting shutdown|leaving Member[Ll]ist cluster",
)

METALLB = Product(
    name="metallb",
    title="MetalLB",
    profiles=("lan", "wan"),
    defaults={"reconnect_interval": 60.0},
    settings=_FIELDS,
    not_simulated=("handoffqueuedepth", "queue_check_interval"),
    agent_settings={
        "encrypt": "METALLB_ML_SECRET_KEY_PATH",
        "advertise_addr": "METALLB_ML_BIND_ADDR",
    },
    layout=ConfigLayout(
        programs=("metallb",),
        markers=r"^(?:handoffqueuedepth|queuecheckinterval)$|^speaker\.",
        keys={field.lower(): name for name, field in _FIELDS.items()},
        is_complete=True,
        negated=("disabletcppings",),
        parts={r"^(?:handoffqueuedepth|queuecheckinterval)$": "gossip"},
        # The second only sets how often a metric is sampled.
        harmless=r"^queuecheckinterval$",
        assumed={"handoffqueuedepth": "1024"},
    ),
    syntax=_syntax,
    logs=_LOGS,
    hints=ProductHints(
        port="port 7946",
        advertise="`METALLB_ML_BIND_ADDR`",
        keys="the `memberlist` secret, which a speaker reads only when it starts",
        isolate="Give each cluster its own `memberlist` secret",
        forget="",
    ),
)
