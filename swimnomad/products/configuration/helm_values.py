"""Reads from Helm values what a product's chart deploys, and which settings it adds."""

import math
import re
from collections.abc import Iterator, Mapping

from swimnomad.base.durations import parse_duration
from swimnomad.errors import ConfigError, UsageError
from swimnomad.products.agent_settings import RANGES
from swimnomad.products.configuration.documents import ConfigDocument, ConfigEntry, dotted_keys
from swimnomad.products.layout import Component, ConfigLayout, HelmChart, OtherRing
from swimnomad.products.workloads import Workload
from swimnomad.sim.model_limits import MEMBERS_MAX

_HELM_KEY = re.compile(r"^(?:loki|mimir|tempo)\.|^deploymentmode$|^\w+\.replicas$", re.MULTILINE)
_ZONES = ("zone-a", "zone-b", "zone-c")
"""The default zones of all charts."""
_ZONE = re.compile(r"[a-z0-9][a-z0-9-]{0,62}")


def chart_of(layout: ConfigLayout, document: ConfigDocument) -> HelmChart | None:
    """Return the chart whose values a file holds, unless they replace its configuration."""
    keys = dotted_keys([document])
    if "values" not in document.path.name.lower() and not _HELM_KEY.search(keys):
        return None
    for chart in layout.charts:
        if re.search(chart.markers, keys, re.MULTILINE):
            # Manifests have a `kind`, and are already rendered.
            return None if re.search(f"^kind$|{chart.unless}", keys, re.MULTILINE) else chart
    return None


class HelmValues:
    """The values of one release.

    Attributes:
        workloads: The members of the gossip pool, starting with the ingesters.
        keys: The keys that were read to describe them.

    Raises:
        ConfigError: If one of those keys has an invalid value.
    """

    def __init__(self, chart: HelmChart, document: ConfigDocument) -> None:
        self.chart, self._path = chart, document.path
        self._entries: dict[str, list[ConfigEntry]] = {}
        for entry in document.entries:
            self._entries.setdefault(".".join(entry.path), []).append(entry)
        self.keys: set[str] = set()
        mode = self._mode()
        present = [one for one in chart.components if re.search(one.modes, mode)]
        present = [one for one in present if self._is_on(f"{one.key}.enabled", default=True)]
        self.is_zone_aware = any(self._zones(one) for one in present if one.is_ingester)
        workloads = (self._workload(component) for component in present)
        self.workloads = tuple(workload for workload in workloads if workload.pods)

    def _all(self, key: str) -> list[ConfigEntry]:
        self.keys.add(key)
        return self._entries.get(key, [])

    def _invalid(self, entry: ConfigEntry, expected: str) -> ConfigError:
        return ConfigError(f"{self._path}:{entry.line}: {entry.path[-1]}: expected {expected}")

    def _is_on(self, key: str, *, default: bool) -> bool:
        for entry in self._all(key)[-1:]:
            if entry.value.lower() not in ("true", "false"):
                raise self._invalid(entry, "true or false")
            return entry.value.lower() == "true"
        return default

    def _number(self, key: str, default: int, allowed: range) -> int:
        for entry in self._all(key)[-1:]:
            if not re.fullmatch("[0-9]{1,9}", entry.value) or int(entry.value) not in allowed:
                raise self._invalid(entry, f"a number from {allowed[0]} to {allowed[-1]:,}")
            return int(entry.value)
        return default

    def _mode(self) -> str:
        """Return `deploymentMode`. Earlier charts had another default, so the replicas count."""
        ingesters = [one for one in self.chart.components if one.is_ingester]
        for entry in self._all("deploymentmode")[-1:] if self.chart.mode else ():
            return entry.value
        scaled = (one.modes for one in ingesters if self._replicas(one, 0))
        return next(scaled, self.chart.mode)

    def _replicas(self, component: Component, default: int) -> int:
        return self._number(f"{component.key}.replicas", default, range(MEMBERS_MAX + 1))

    def _zones(self, component: Component) -> tuple[str, ...]:
        key, default = f"{component.key}.zoneawarereplication", component.is_zone_aware
        if default is None or not self._is_on(f"{key}.enabled", default=default):
            return ()
        for entry in (named := self._all(f"{key}.zones.name")):
            if not _ZONE.fullmatch(entry.value):
                raise self._invalid(entry, "lower-case letters, digits and dashes")
        return tuple(dict.fromkeys(entry.value for entry in named)) or _ZONES

    def _workload(self, component: Component) -> Workload:
        replicas, zones = self._replicas(component, component.replicas), self._zones(component)
        pods = dict(_pods(component.name, replicas, zones))
        return Workload(component.name, pods, component.is_ingester, self._other_ring(component))

    def _other_ring(self, component: Component) -> OtherRing | None:
        if (ring := component.ring) is None:
            return None
        block = f"{self.chart.config_at}.{component.ring_at}"
        tokens = self._number(f"{block}.num_tokens", ring.num_tokens, RANGES["num_tokens"])
        for entry in self._all(f"{block}.heartbeat_period")[-1:]:
            try:
                return OtherRing(parse_duration(entry.value), tokens)
            except UsageError:
                raise self._invalid(entry, "a duration such as 15s") from None
        return OtherRing(ring.heartbeat_period, tokens)

    def added_settings(self, given: Mapping[str, object]) -> dict[str, object]:
        """Return the settings that the chart adds to the given ones, or puts in their place."""
        chart = self.chart
        zoned = chart.zoned if self.is_zone_aware else {}
        added = {**chart.defaults, **zoned}
        flags = zoned if chart.are_zoned_flags else {}
        return {name: value for name, value in added.items() if name in flags or name not in given}


def _pods(name: str, replicas: int, zones: tuple[str, ...]) -> Iterator[tuple[str, str]]:
    """Yield the name and the zone of each pod. The charts round each zone's replicas up."""
    for zone in zones or ("",):
        for number in range(math.ceil(replicas / (len(zones) or 1))):
            yield "-".join(filter(None, (name, zone, str(number)))), zone
