"""The output that only a cluster of `cluster up --on sim` has."""

from contextlib import suppress
from itertools import islice

import click
import trio

from swimnomad.base.prose import abbreviated
from swimnomad.cli.common.output import console, echo_line
from swimnomad.clusters.places.local.simulated import SimulatedPlace
from swimnomad.errors import SwimnomadError
from swimnomad.live.cluster.control import SimulatorStatus
from swimnomad.scenario.results.outside import lag_warning, outside_sentences

CRASHES_SHOWN = 10
LAG_INTERVAL = 2.0
"""Seconds between two checks for lag while `cluster up` runs in the foreground."""
PORTS_CLOSED = "The gossip ports are closed, because real peers need --speed 1."


def echo_ports(place: SimulatedPlace) -> None:
    """Say what a new cluster has joined, or how to join it."""
    outside = place.read_status().outside
    if outside is None:
        click.echo(PORTS_CLOSED)
    elif outside.members:
        echo_line(f"Joined {abbreviated([member.name for member in outside.members])}")
    else:
        address = next(iter(place.stored.nodes.values())).place.serf
        click.echo(f"Real members on loopback can join any gossip address, such as {address}")


def echo_lag(status: SimulatorStatus) -> None:
    """Print a warning if the simulator was too slow for its outside members."""
    if status.outside and status.outside.lags:
        warning = f"WARNING: {lag_warning(status.outside)}\n"
        console().print(warning, style="bold red", markup=False, emoji=False, soft_wrap=True)


async def warn_of_lag(place: SimulatedPlace) -> None:
    """Print the warning after each new lag, until the simulator has stopped."""
    lags = 0
    with suppress(SwimnomadError):
        while place.stored.is_remembered() and (outside := (status := place.read_status()).outside):
            if outside.lags > lags:
                echo_lag(status)
            lags = outside.lags
            await trio.sleep(LAG_INTERVAL)


def echo_simulator(status: SimulatorStatus) -> None:
    """Print the clock, any overload and crashes, and the outside members."""
    clock = status.time
    behind = f", {clock.behind_seconds:,.0f} s behind" if clock.behind_seconds >= 1 else ""
    click.echo(f"Simulated time: {clock.seconds:,.0f} s at speed {clock.speed:g}{behind}")
    if clock.is_behind:
        click.echo(
            f"The machine cannot keep up: the actual speed is {clock.actual_speed:.3g}. "
            "Use fewer nodes or a lower --speed."
        )
    if status.shed_requests:
        click.echo(
            f"The simulator was overloaded, and rejected {status.shed_requests:,} HTTP requests."
            " Scrape less often, or use fewer nodes."
        )
    for name, reason in islice(status.crashes.items(), CRASHES_SHOWN):
        echo_line(f"{name} has crashed with {reason}; see `swimnomad cluster logs {name}`")
    if len(status.crashes) > CRASHES_SHOWN:
        click.echo(f"{len(status.crashes):,} nodes have crashed; `status --json` has all")
    for sentence in outside_sentences(status.outside) if status.outside else [PORTS_CLOSED]:
        echo_line(sentence)
