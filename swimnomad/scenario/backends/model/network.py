"""Converts the `network` section of a scenario into the model's links, and places the nodes."""

from collections.abc import Mapping
from itertools import islice

import numpy as np

from swimnomad.scenario.spec.network import NetworkSpec
from swimnomad.scenario.spec.wiring import (
    TRANSPORTS,
    default_link,
    links_of,
    places_of,
    sites_in_turn,
)
from swimnomad.sim.model.arrays import Ints
from swimnomad.sim.model.network import ModelLink, Topology


class ModelPlaces:
    """The site, zone or region of each member. `names` has the zone or region of the first ones."""

    def __init__(self, network: NetworkSpec, names: Mapping[str, str], capacity: int) -> None:
        self._network, self._names = network, names
        places = places_of(network, names).values()
        known = dict.fromkeys((*network.sites, *dict.fromkeys(places)))
        self._numbers = {place: number for number, place in enumerate(known)}
        self._elsewhere = len(known)
        """The number of any other place, whose links are all the default."""
        self._of_member = np.full(capacity, self._elsewhere, np.int32)
        self._of_member[: len(names)] = (
            0 if len(known) == 1 else [self._numbers[one] for one in places]
        )
        self._later_sites = islice(sites_in_turn(network.sites), len(names), None)

    @property
    def zones(self) -> Ints:
        """The number of each member's place."""
        return self._of_member

    @property
    def count(self) -> int:
        """The number of places."""
        return len(self._numbers)

    def paths(self) -> Topology | ModelLink:
        """Return the links between the places."""
        usual, size = default_link(self._network), self._elsewhere + 1
        if not self._network.links:
            return ModelLink(usual.latency, usual.loss)
        tables = {one: np.zeros((size, size), np.intp) for one in TRANSPORTS}
        links = {usual: 0}
        for way, link in links_of(self._network, self._names):
            pair = self._numbers[way.source], self._numbers[way.target]
            tables[way.transport][pair] = links.setdefault(link, len(links))
        paths = [ModelLink(link.latency, link.loss) for link in links]
        return Topology(paths, self._of_member, tables["udp"], tables["tcp"])

    def add(self, member: int, region: str, replaced: int | None) -> int:
        """Place a new member where the one that it replaces was, or else as `sim` does."""
        if replaced is not None:
            number = int(self._of_member[replaced])
        else:
            number = self._numbers.get(next(self._later_sites, region), self._elsewhere)
        self._of_member[member] = number
        return number
