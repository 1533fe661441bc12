"""Converts the `network` section of a scenario into the model's links."""

from __future__ import annotations

from collections.abc import Mapping

import numpy as np

from swimnomad.base.faults import DELAY_MAX, Latency
from swimnomad.scenario.spec.cluster import NetworkSpec
from swimnomad.scenario.spec.wiring import TRANSPORTS, default_link, links_of, places_of
from swimnomad.sim.model.arrays import Times
from swimnomad.sim.model.network import Delay, ModelLink, Topology


def delay_of(latency: Latency) -> Delay:
    """Return a vectorized `Latency.sample`. Traces are sampled in random order."""
    a, b, values = latency.a, latency.b, np.array(latency.values)

    def draw(rng: np.random.Generator, count: int) -> Times:
        delays: Times
        match latency.kind:
            case "constant":
                return np.full(count, float(a))
            case "uniform":
                return a + (b - a) * rng.random(count)
            case "normal":
                delays = rng.normal(a, b, count)
            case "lognormal":
                delays = a * rng.lognormal(0.0, b, count)
            case "pareto":
                delays = a * (1 + rng.pareto(b, count))
            case "trace":
                delays = rng.choice(values, count)
            case "quantiles":
                delays = np.interp(rng.random(count), latency.shares or (), values)
        return delays.clip(0.0, DELAY_MAX)

    return draw


def model_link(latency: Latency, loss: float) -> ModelLink:
    """Return a model link with this latency and loss rate."""
    longest = {"constant": latency.a, "uniform": latency.b}.get(latency.kind, np.inf)
    return ModelLink(delay_of(latency), loss, max(latency.values, default=longest))


def paths_of(network: NetworkSpec, names: Mapping[str, str]) -> Topology | ModelLink:
    """Return the links between sites or regions. `names` maps each node to its region."""
    usual = default_link(network)
    if not network.links:
        return model_link(usual.latency, usual.loss)
    places = places_of(network, names).values()
    numbers = {place: number for number, place in enumerate(dict.fromkeys(places))}
    tables = {one: np.zeros((len(numbers), len(numbers)), np.intp) for one in TRANSPORTS}
    links = {usual: 0}
    for way, link in links_of(network, names):
        pair = numbers[way.source], numbers[way.target]
        tables[way.transport][pair] = links.setdefault(link, len(links))
    return Topology(
        [model_link(link.latency, link.loss) for link in links],
        np.fromiter(map(numbers.__getitem__, places), np.int32),
        tables["udp"],
        tables["tcp"],
    )
