"""The function behind `swimnomad probe`, and its result."""

import os
from collections.abc import Iterator, Sequence
from pathlib import Path
from statistics import median
from typing import Literal

import msgspec
import trio

from swimnomad.base.prose import natural_order
from swimnomad.base.values import Value
from swimnomad.live.embed.options import checked_strings
from swimnomad.products.logs.timestamps import rfc3339
from swimnomad.scenario.spec.python_values import Duration, seconds_of
from swimnomad.tools.diagnose.diagnosis import finding_json
from swimnomad.tools.diagnose.findings import Finding
from swimnomad.tools.measure.measurement import rounded
from swimnomad.tools.probe.analysis import Analysis
from swimnomad.tools.probe.prober import survey_cluster
from swimnomad.tools.probe.request import ProbeRequest, read_request
from swimnomad.tools.probe.scenario import round_trips, scenario_yaml
from swimnomad.tools.probe.survey import ClusterSurvey, SurveyedNode, count, link_of, rtts

_STATES = dict(enumerate(("alive", "suspect", "failed", "left")))
"""The names of the values of `NodeState`."""
_LinkStatus = Literal["ok", "lossy", "broken", "unknown"]
_LINK_STATES: dict[bool | None, _LinkStatus] = {True: "ok", False: "broken", None: "unknown"}


class ProbedNode(Value, frozen=True):
    """A member or a given address, as this machine sees it."""

    name: str | None
    """The member name; None for a given address that no member advertises."""
    address: str
    given: str | None
    """The host name or address as given, if it was."""
    status: str | None
    """`alive`, `suspect` or `failed`, in the lists of the given addresses."""
    incarnation: int | None
    excluded: str | None
    """Why it was not contacted."""
    tcp: str | None
    """`ok`, or what happened instead, such as `refused`, `wrong-key` or `HTTP`."""
    listed: int | None
    """The number of live members in its own list; None if that was not read."""
    pings: int
    acks: int
    rtt_ms: float | None
    """The median round-trip time."""
    largest_packet: int | None
    """The largest UDP payload that it acknowledged, in bytes. At most 1,400 are tried."""
    stalls_s: tuple[float, ...]
    """The length of each stall."""


class ProbedLink(Value, frozen=True, rename={"source": "from", "target": "to"}):
    """The pings that one member sent to another. JSON has `from` and `to` for the two names."""

    source: str
    target: str
    status: Literal["ok", "lossy", "broken", "unknown"]
    """The state of the link in both directions together."""
    acks: int
    nacks: int
    rtt_ms: float | None
    """The median round-trip time between the two members."""


class ProbeResult:
    """What a live cluster showed.

    Attributes:
        findings: The faults, as in `Diagnosis`; empty if the cluster is healthy.
        product: The product's name, as given or recognised.
        addresses: The given addresses, after DNS resolution.
        members: The members that those list.
        links: The links that were tested.
        notes: What was assumed or not tested, and what only this machine cannot reach.
    """

    def __init__(self, survey: ClusterSurvey, request: ProbeRequest) -> None:
        self._request = request
        self._analysis = analysis = Analysis(survey, request)
        self.findings: tuple[Finding, ...] = tuple(analysis.findings)
        self.product = survey.product.name
        self.addresses = tuple(map(self._node, survey.seeds))
        names = sorted(survey.members, key=natural_order)
        self.members = tuple(self._node(survey.members[name]) for name in names)
        self.links = tuple(self._links())
        self.notes = tuple(analysis.notes)

    def __repr__(self) -> str:
        causes = [finding.cause for finding in self.findings]
        return f"<ProbeResult of {len(self.members)} members, findings: {causes}>"

    def _node(self, node: SurveyedNode) -> ProbedNode:
        trips, stalls = rtts(node.pings), self._analysis.stalls.get(node.name, ())
        return ProbedNode(
            name=node.name or None,
            address=str(node.address),
            given=node.given or None,
            status=_STATES.get(node.entry.state, "unknown") if node.entry else None,
            incarnation=node.entry.incarnation if node.entry else None,
            excluded=node.excluded or None,
            tcp=node.tcp,
            listed=sum(entry.is_live for entry in node.view.values()) if node.view else None,
            pings=len(node.pings),
            acks=len(trips),
            rtt_ms=_milliseconds(trips),
            largest_packet=node.largest,
            stalls_s=tuple(rounded(end - start) for start, end in stalls),
        )

    def _links(self) -> Iterator[ProbedLink]:
        analysis = self._analysis
        links, trips = analysis.survey.links, round_trips(analysis.survey)
        lossy = [set(finding.nodes) for finding in self.findings if finding.cause == "packet-loss"]
        for pair in sorted(links, key=lambda pair: [*map(natural_order, pair)]):
            acks, nacks = count(links[pair], "ack"), count(links[pair], "nack")
            status = _LINK_STATES[analysis.states.get(link_of(pair))]
            if status == "ok" and nacks and any(nodes <= set(pair) for nodes in lossy):
                status = "lossy"
            yield ProbedLink(*pair, status, acks, nacks, _milliseconds(trips.get(pair, ())))

    def to_json(self) -> bytes:
        """Return the result as `probe --json` writes it."""
        survey = self._analysis.survey
        document = {
            "findings": [finding_json(finding, self.product) for finding in self.findings],
            "product": self.product,
            "from": rfc3339(survey.start),
            "to": rfc3339(survey.end),
            "rounds": survey.rounds,
            "requests": survey.requests,
            "addresses": self.addresses,
            "members": self.members,
            "links": self.links,
            "notes": self.notes,
        }
        return msgspec.json.encode(document)

    def to_scenario(self) -> str:
        """Return the YAML that `probe --save-scenario` writes.

        Raises:
            UsageError: If no link between two members was measured.
        """
        return scenario_yaml(self._analysis, self._request)


def _milliseconds(trips: Sequence[float]) -> float | None:
    return rounded(1000 * median(trips)) if trips else None


def probe(
    addresses: Sequence[str] | str = (),
    *,
    product: str | None = None,
    config: str | os.PathLike[str] | None = None,
    key_file: str | os.PathLike[str] | None = None,
    label: str | None = None,
    only: Sequence[str] | str = (),
    peers: bool = True,
    duration: Duration = 0,
    reply_port: int = 0,
) -> ProbeResult:
    """Test whether this machine can join a live cluster, and test the links between its members.

    It never joins. The call blocks; from a Trio task, run it in a thread.

    Args:
        addresses: Members, as `HOST` or `HOST:PORT`. The default is the join addresses of `config`.
        product: The product, for its port and transport. By default it is recognised.
        config: The product's configuration, for the port, key, label and join addresses.
        key_file: A file with the gossip key, or a keyring. The default is the key in the
            environment variable `SWIMNOMAD_GOSSIP_KEY`, or else that of `config`.
        label: The cluster label.
        only: Networks such as `10.0.0.0/16`. Members outside them are not contacted.
        peers: Whether to contact the members that the given addresses list.
        duration: How long to repeat the tests, to measure loss and stalls; at most an hour.
        reply_port: The local port for replies. By default, any free port.

    Raises:
        UsageError: If an argument or the configuration is invalid.
    """
    request = read_request(
        checked_strings("addresses", addresses),
        product=product,
        config=None if config is None else Path(config),
        key_file=None if key_file is None else Path(key_file),
        label=label,
        only=checked_strings("only", only),
        peers=peers,
        duration=seconds_of("duration", duration),
        reply_port=reply_port,
    )
    return ProbeResult(trio.run(survey_cluster, request, lambda _: None), request)
