"""MetalLB's speakers, whose timings come from a profile.

Source: metallb/metallb, internal/speakerlist/speakerlist.go.
"""

from __future__ import annotations

from collections.abc import Mapping

from swimnomad.scenario.products.hints import ProductHints
from swimnomad.scenario.products.log_format import LogFormat
from swimnomad.scenario.products.product import Product, Profile


def _syntax(_product: Product, _changed: Mapping[str, object], profile: Profile) -> str:
    return "--ml-wan-config\n" if profile == "wan" else ""


_LOGS = LogFormat(
    marks=r'"component": ?"Member[Ll]ist"|MetalLB speaker|"node event"',
    starting="MetalLB speaker starting",
    stopping="starting shutdown|leaving Member[Ll]ist cluster",
    events={
        "joined": r"NodeJoin node name=(?P<subject>\S+) node addr=(?P<address>\S+)",
        "gone": r"NodeLeave node name=(?P<subject>\S+) node addr=(?P<address>\S+)",
    },
)

METALLB = Product(
    name="metallb",
    title="MetalLB",
    profiles=("lan", "wan"),
    defaults={"reconnect_interval": 60.0},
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
