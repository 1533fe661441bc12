"""The options and the output that only a cluster of `cluster up --on sim` has."""

from __future__ import annotations

from contextlib import suppress
from pathlib import Path

import click
import trio
from msgspec.structs import asdict, replace

from swimnomad.base.names import Value
from swimnomad.base.prose import abbreviated
from swimnomad.cli.common.output import echo_line
from swimnomad.errors import SwimnomadError
from swimnomad.live.cluster.control import SimulatorStatus
from swimnomad.live.cluster.simulated import SimulatedCluster
from swimnomad.live.cluster.spec import ClusterSpec
from swimnomad.products.catalog import product_named
from swimnomad.products.configuration.values import given_keys
from swimnomad.products.product import Product
from swimnomad.products.program import OWN_AGENT
from swimnomad.protocol.gossip_keys import encode_key
from swimnomad.scenario.results.outside import lag_warning, outside_sentences
from swimnomad.scenario.spec.cluster import ScenarioCluster
from swimnomad.tools.pacing import check_speed
from swimnomad.tools.served.gossip.options import PortOptions

LAG_INTERVAL = 2.0
"""Seconds between two checks for lag while `cluster up` runs in the foreground."""
PORTS_CLOSED = "The gossip ports are closed, because real peers need --speed 1."


class SimulatorFlags(Value, frozen=True):
    """The flags of `cluster up` that require `--on sim`."""

    speed: float | None
    product: str | None
    join: tuple[str, ...]
    tag: tuple[str, ...]
    key_file: Path | None
    label: str | None

    @property
    def other_product(self) -> Product | None:
        """The product of the nodes; None if they are swimnomad's servers."""
        product = product_named(self.product or OWN_AGENT.product)
        return None if product is OWN_AGENT.definition else product

    def check_unused(self) -> None:
        """Raise a usage error if any was given."""
        for name, value in asdict(self).items():
            if value not in (None, ()):
                raise click.UsageError(f"--{name.replace('_', '-')} requires --on sim")

    def apply(self, spec: ClusterSpec, profile: str | None) -> ClusterSpec:
        """Return the simulated form of a cluster, or raise a usage error."""
        speed = 1.0 if self.speed is None else self.speed
        check_speed(speed)
        if spec.serf_rpc:
            raise click.UsageError("--serf-rpc requires --on live")
        if self.join and speed != 1:
            raise click.UsageError("--join requires --speed 1, since real peers run in real time")
        if product := self.other_product:
            if spec.clients:
                raise click.UsageError("--clients are Nomad's; with --product, use only --nodes")
            spec = replace(
                spec, product=product.name, profile=profile or product.profile, awaits_leader=False
            )
            product.check_profile(spec.profile)
        tags, keys = tuple(map(_parse_tag, self.tag)), given_keys(self.key_file)
        PortOptions(spec.base, self.join, dict(tags)).check(ScenarioCluster(product=spec.product))
        return replace(
            spec,
            speed=speed,
            join=self.join,
            tags=tags,
            key=encode_key(keys[0]) if keys else "",
            labels=(self.label,) * spec.count if self.label else (),
        )


def _parse_tag(text: str) -> tuple[str, str]:
    key, separator, value = text.partition("=")
    if not (key and separator):
        raise click.UsageError(f"--tag: expected KEY=VALUE, got {text!r}")
    return key, value


def echo_ports(cluster: SimulatedCluster) -> None:
    """Say what a new cluster has joined, or how to join it."""
    outside = cluster.update().outside
    if outside is None:
        click.echo(PORTS_CLOSED)
    elif outside.members:
        echo_line(f"Joined {abbreviated([member.name for member in outside.members])}")
    else:
        address = next(iter(cluster.nodes.values())).place.serf
        click.echo(f"Real members on loopback can join any gossip address, such as {address}")


def echo_lag(status: SimulatorStatus) -> None:
    """Print a warning if the simulator was too slow for its outside members."""
    if status.outside and status.outside.lags:
        click.secho(f"WARNING: {lag_warning(status.outside)}\n", fg="red", bold=True)


async def warn_of_lag(cluster: SimulatedCluster) -> None:
    """Print the warning after each new lag, until the simulator has stopped."""
    lags = 0
    with suppress(SwimnomadError):
        while cluster.is_remembered() and (outside := (status := cluster.update()).outside):
            if outside.lags > lags:
                echo_lag(status)
            lags = outside.lags
            await trio.sleep(LAG_INTERVAL)


def echo_simulator(status: SimulatorStatus) -> None:
    """Print the clock and the outside members."""
    clock = status.time
    behind = f", {clock.behind_seconds:,.0f} s behind" if clock.behind_seconds >= 1 else ""
    click.echo(f"Simulated time: {clock.seconds:,.0f} s at speed {clock.speed:g}{behind}")
    if clock.is_behind:
        click.echo(
            f"The machine cannot keep up: the actual speed is {clock.actual_speed:.3g}. "
            "Use fewer nodes or a lower --speed."
        )
    for sentence in outside_sentences(status.outside) if status.outside else [PORTS_CLOSED]:
        echo_line(sentence)
