"""Turn a survey into findings about the cluster, and notes about this machine's own view."""

import re
import tomllib
from collections import defaultdict
from collections.abc import Iterable
from itertools import chain
from pathlib import Path
from statistics import median_low
from typing import Final

import msgspec
from msgspec.structs import replace

from swimnomad.base.names import Address
from swimnomad.base.prose import abbreviated, natural_order, plural, times
from swimnomad.base.values import Value
from swimnomad.protocol.wire.messages import NodeState
from swimnomad.tools.diagnose.checks import check_nodes
from swimnomad.tools.diagnose.descriptions import period
from swimnomad.tools.diagnose.facts.record import NodeFacts, tag_statements
from swimnomad.tools.diagnose.findings import (
    Alternative,
    Confidence,
    Finding,
    InferredFault,
    Observation,
)
from swimnomad.tools.probe import losses
from swimnomad.tools.probe.request import ProbeRequest
from swimnomad.tools.probe.survey import (
    KEY_ERRORS,
    NO_ANSWER,
    ClusterSurvey,
    Pair,
    Reply,
    SurveyedNode,
    components,
    count,
    link_of,
    live_members,
    members_on,
    rtts,
)

_US: Final = "this machine"
_NO_WITNESS: Final = "No peer could say whether it reaches it"
_RELAYED: Final = ". Other members relay their probes, so the logs may not show it"
_BLOCKED: Final = ("refused", "timeout", "unreachable")
_LATE_RATIO: Final = 3
"""Multiple of the median number of late acks above which a member stands out."""
_TCP_LOSS: Final = 0.1
"""The rate of failed round trips above which two failed connections may be chance."""
_EVIDENCE_MAX: Final = 6
_Evidence = list[tuple[str, str]]
"""Evidence: the node that made each test, and the result."""


class _Case(Value, frozen=True, forbid_unknown_fields=True):
    """One way in which a cause shows."""

    cause: str
    advice: str
    """Keys of the table `advice`, separated by spaces."""
    summary: str = "{problem}."
    others: tuple[str, ...] = ()
    decide: str = ""
    confidence: Confidence | None = None


_TEXTS: Final = tomllib.loads(Path(__file__).with_name("cases.toml").read_text(encoding="utf-8"))
_CASES: Final = msgspec.convert(_TEXTS["cases"], dict[str, _Case])


def _reply_text(reply: Reply) -> str:
    """Describe a reply as a predicate, such as `refuses TCP connections`."""
    return f"{_TEXTS['replies'][reply.kind]}{f' ({reply.detail})' if reply.detail else ''}"


def _ordered(names: Iterable[str]) -> tuple[str, ...]:
    """Return names in their natural order."""
    return tuple(sorted(names, key=natural_order))


def _some(names: Iterable[str], limit: int = 10) -> str:
    """Return the first few names in their natural order, as a phrase."""
    return abbreviated(_ordered(names), limit)


def _make_finding(
    survey: ClusterSurvey, key: str, nodes: Iterable[str], evidence: _Evidence, **values: object
) -> Finding:
    """Return the finding for a case; `values` fill in its summary."""
    case, names = _CASES[key], _ordered(nodes)
    hints = survey.product.hints._asdict()
    hints["protocols"] = "TCP" if survey.is_tcp else "TCP and UDP"
    ports = {node.address.port for node in survey.members.values() if node.name in names}
    if len(ports) == 1 and case.cause != "join-failed":
        hints["port"] = f"port {ports.pop()}"
    texts = [_TEXTS["advice"][name] for name in case.advice.split()]
    usable = [text for text in texts if all(map(hints.get, re.findall(r"\{(\w+)", text)))]
    return Finding(
        case.cause,
        names,
        case.confidence or ("medium" if case.others else "high"),
        survey.start,
        survey.end,
        case.summary.format(nodes=abbreviated(names) if names else "", **values),
        alternatives=tuple(Alternative(other, names) for other in case.others),
        decide=case.decide,
        advice=tuple(text.format_map(hints) for text in usable),
        observations=tuple(Observation(survey.end, *result) for result in evidence[:_EVIDENCE_MAX]),
    )


class Analysis:
    """The conclusions from a survey.

    Attributes:
        survey: The survey, with only the relevant indirect pings.
        findings: The faults, most fundamental first.
        notes: What was not tested, and what only this machine cannot do.
        stalls: The stalls of each member.
        states: Whether each link works.
        cut: The members whose tested links are all broken.
        losses: The loss on the links that work; the last entry is for all remaining links.
    """

    def __init__(self, survey: ClusterSurvey, request: ProbeRequest) -> None:
        self.findings: list[Finding] = []
        self.notes = list(request.notes)
        for port in sorted(survey.guessed_ports):
            self.notes.append(f"Assumed port {port}; for another, give it or the product.")
        self._request = request
        self.stalls, self._own_stalls = losses.find_stalls(survey)
        self._late_acks = losses.late_acks(survey)
        # One late ack may be a hiccup, which only excuses the nacks around it.
        self._late = {name: acks for name, acks in self._late_acks.items() if len(acks) > 1}
        self._absent = losses.absences(survey).keys() - self.stalls.keys() - self._late.keys()
        links = losses.relevant_links(survey, self.stalls)
        self.survey = replace(survey, links=links)
        self.states = self.survey.link_states()
        self._working = {pair: links[pair] for pair in links if self.states.get(link_of(pair))}
        slow = self._late.keys() - self.stalls.keys()  # Their late acks count as lost.
        self._reached = members_on(self.states, working=True)
        self._congested = losses.congested_members(self.survey) & self._reached
        excluded = slow | self._congested
        measured = {pair: links[pair] for pair in self._working if excluded.isdisjoint(pair)}
        self.losses = losses.find_losses(measured)
        self.cut = members_on(self.states, working=False) - self._reached
        self._blamed: set[str] = set()
        self._gone: list[tuple[SurveyedNode, str]] = []
        self._noted: dict[tuple[str, str], list[str]] = defaultdict(list)
        """The nodes that we cannot reach, by problem and by what is known from their peers."""
        self._has_replies = any(map(survey.answers, survey.nodes))
        self._has_lists = any(node.view for node in survey.nodes)

        self._check_pool()
        for node in survey.nodes:
            if node.is_replaced or not survey.answers(node) or self._is_lone_loopback(node):
                self._check_node(node)
        self._check_gone()
        self._check_forgotten()
        self._check_tags()
        self._check_replies()
        self._check_links()
        self._check_mtu()
        self._check_tcp()
        self._check_views()
        self._check_stalls_and_loss()
        self._note_coverage()

    def _add(self, case: str, nodes: Iterable[str], evidence: _Evidence, **values: object) -> None:
        self.findings.append(_make_finding(self.survey, case, nodes, evidence, **values))
        self._blamed.update(self.findings[-1].nodes)

    def _node_evidence(self, node: SurveyedNode) -> _Evidence:
        """Return our own results for a node, and those of its peers."""
        evidence = [(_US, f"{node.address} {_reply_text(node.reply)}")] if node.reply else []
        if pings := node.pings:
            evidence.append(
                (_US, f"ping {node.label}: {count(pings, 'ack')} of {len(pings)} answered")
            )
        return evidence + self._link_evidence(
            pair for pair in self.survey.links if pair[1] == node.name
        )

    def _link_evidence(self, pairs: Iterable[Pair]) -> _Evidence:
        evidence = []
        for pair in list(pairs)[:_EVIDENCE_MAX]:
            attempts = self.survey.links.get(pair, ())
            acks, nacks = count(attempts, "ack"), count(attempts, "nack")
            if acks or nacks:
                evidence.append((pair[0], f"ping {pair[1]}: {acks} of {acks + nacks} answered"))
        return evidence

    def _check_pool(self) -> None:
        """Report given addresses that belong to another product or datacenter."""
        product, wanted = self.survey.product, self._request.datacenter
        strangers = defaultdict(list)
        for seed in self.survey.seeds:
            role, place = (seed.reply.role, seed.reply.datacenter) if seed.reply else ("", "")
            if role and product.joining.roles and role not in product.joining.roles:
                strangers[f"have the role {role}, so they do not run {product.title}"].append(seed)
            elif wanted and place.lower() not in ("", wanted):
                strangers[f"are in datacenter {place}, not {wanted}"].append(seed)
        for problem, seeds in strangers.items():
            evidence = [(str(seed.address), f"its members {problem}") for seed in seeds]
            self._add("other-pool", [seed.label for seed in seeds], evidence, problem=problem)

    def _check_node(self, node: SurveyedNode) -> None:
        """Explain a node whose acks do not reach us."""
        survey, names, reply, evidence = (
            self.survey,
            [node.label],
            node.reply,
            self._node_evidence(node),
        )
        if node.name in self._reached and reply:
            problem = "answers no ping" if reply.kind == "ok" else _reply_text(reply)
            self._noted[problem, "Its peers reach it"].append(node.title)
        elif problem := self._advertise_problem(node):
            evidence += [(str(seed), f"lists {node.title}") for seed in sorted(node.listed_by)]
            is_sure = node.name in self.cut or not node.found_at or node.is_forbidden
            case = "advertise" if is_sure else "advertise-from-here"
            self._add(case, names, evidence, address=node.address, problem=problem)
        elif reply is None or (node.name and node.excluded and node.name not in self.cut):
            return
        elif node.is_replaced:
            listed = (member for member in survey.members.values() if member.name in node.view)
            if any(member.listed_by & node.listed_by for member in listed):
                note = f"{node.name} is still listed, but another member has its address."
                self.notes.append(note)
            else:
                evidence = [(str(node.address), f"lists only {_some(node.view, 4)}")]
                self._add("reused-address", names, evidence, address=node.address)
        elif reply.kind != "ok":
            self._check_failure(node, reply, evidence)
        elif node.name in self.cut:
            self._add("no-acks" if survey.is_tcp else "no-udp", names, evidence)
        elif self._has_replies and not node.is_alias:
            self._noted["answers no ping", _NO_WITNESS].append(node.title)

    def _is_lone_loopback(self, node: SurveyedNode) -> bool:
        """Return whether a member on this machine advertises loopback to peers elsewhere."""
        is_lone = node.name in self.cut and node.is_loopback
        return is_lone and not all(other.is_loopback for other in self.survey.members.values())

    def _advertise_problem(self, node: SurveyedNode) -> str:
        if self._is_lone_loopback(node):
            return "a loopback address, which its peers cannot reach"
        if node.found_at:
            return f"but answers at {node.found_at}"
        if node.is_forbidden:
            return f"an address that is {node.excluded}, and so was not contacted"
        twins = (other for other in self.survey.members.values() if other.address == node.address)
        owner = next(filter(self.survey.answers, twins), None)
        return f"where {owner.name} answers" if owner and not node.is_replaced else ""

    def _check_failure(self, node: SurveyedNode, reply: Reply, evidence: _Evidence) -> None:
        """Explain a node that rejects us or is silent, and that no peer is known to reach."""
        kind, names, problem = reply.kind, [node.label], f"{node.title} {_reply_text(reply)}"
        if node.name in self.cut:
            problem += ", and its peers cannot reach it"
        case: str = kind if kind in _CASES else "wrong-port"
        namesakes = (seed for seed in self.survey.seeds if seed.view and seed.given == node.given)
        if kind in KEY_ERRORS:
            case = "key-or-label" if kind == "wrong-key" and self._request.label else "wrong-key"
        elif node.name in self.survey.members and kind in NO_ANSWER:
            if node.entry and node.entry.state != NodeState.ALIVE:
                problem += "; it is suspected or marked failed"
            elif node.name not in self.cut and not node.given:
                self._noted[_reply_text(reply), _NO_WITNESS].append(node.title)
                return
            if kind in ("timeout", "unreachable"):
                self._gone.append((node, problem))
                return
            case = "stopped" if kind == "refused" else "paused"
        elif kind == "unresolved":
            names, problem = [node.given], f"{node.given} {_reply_text(reply)}"
            evidence = [(_US, f"DNS lookup of {node.given}: {reply.detail}")]
        elif any(other.is_ipv6 != node.is_ipv6 for other in namesakes):
            self.notes.append(f"{problem}, but the name works with the other IP version.")
            return
        elif use := self.survey.product.hints.other_ports.get(node.address.port):
            problem += f"; {node.address.port} is the {use} port of {self.survey.product.title}"
            case = "wrong-port"
        if self._has_lists and _CASES[case].cause == "join-failed":
            problem += ". Another given address works, and one is enough to join"
        self._add(case, names, evidence, problem=problem)

    def _check_gone(self) -> None:
        """Report members whose hosts do not answer at all. Several of them are one fault."""
        if self._gone:
            evidence = [
                result for node, _ in self._gone[:2] for result in self._node_evidence(node)[:3]
            ]
            names, problem = [node.name for node, _ in self._gone], self._gone[0][1]
            self._add(
                "several-gone" if len(names) > 1 else "gone", names, evidence, problem=problem
            )

    def _check_forgotten(self) -> None:
        """Report the failed members that only Serf still knows, such as an old partition's."""
        nodes = [node for node in self.survey.nodes if not node.is_replaced]
        known = {entry.wire_name for node in nodes for entry in node.view.values()} | self._blamed
        lists = {node.label: set(node.reply.forgotten) - known for node in nodes if node.reply}
        evidence = [
            (label, f"lists as failed: {_some(names)}") for label, names in lists.items() if names
        ]
        if evidence:
            self._add("forgotten", set().union(*lists.values()), evidence)

    def _check_tags(self) -> None:
        """Run the consistency checks of `diagnose` on the live members' tags."""
        survey = self.survey
        records = [
            NodeFacts(name, survey.product.name).read(tag_statements(node.entry.tags))
            for name, node in survey.members.items()
            if node.entry and node.entry.is_live and survey.product.joining.roles
        ]
        findings, _doubts = check_nodes(records)
        for finding in findings:
            tags = (
                Observation(survey.end, tag.writer, f"tag {tag.text}") for tag in finding.evidence
            )
            finding = replace(finding, evidence=(), observations=tuple(tags))
            self.findings.append(replace(finding, start=survey.start, end=survey.end))

    def _check_replies(self) -> None:
        """Report that no ping at all was answered, which leaves the links untested."""
        survey = self.survey
        evidence = list(chain(*map(self._node_evidence, survey.nodes[:_EVIDENCE_MAX])))
        if survey.is_out_of_reach and self._has_lists:
            self._add("out-of-reach", (), evidence)
        elif self._has_lists and not self._has_replies:
            case = f"no-replies-{survey.product.packets}"
            self._add(case, (), evidence, address=survey.reply_address)

    def _check_links(self) -> None:
        """Explain the broken links as a partition, an isolated node or single links."""
        states = {pair: ok for pair, ok in self.states.items() if self._blamed.isdisjoint(pair)}
        broken = {pair for pair, works in states.items() if not works}
        for cluster in components(_ordered({name for pair in states for name in pair}), states):
            sides = components(cluster, states.keys() - broken)
            side_of = {name: number for number, side in enumerate(sides) for name in side}
            across = {pair for pair in broken if side_of.get(pair[0]) != side_of.get(pair[1])}
            if across and len(cluster) > 2:
                ways = [way for pair in sorted(across) for way in (pair, pair[::-1])]
                self._report_split(sides, ways)
                states = {pair: works for pair, works in states.items() if pair not in across}
                broken -= across
        for pair in sorted(broken):
            evidence = self._link_evidence([pair, pair[::-1]])
            if len(evidence) > 1:
                is_relayed = set(pair) <= self._reached
                self._add("broken-link", pair, evidence, relayed=_RELAYED if is_relayed else "")
            else:
                source, target = pair if evidence[0][0] == pair[0] else pair[::-1]
                self._add("one-way", pair, evidence, source=source, target=target)

    def _report_split(self, sides: list[list[str]], across: list[Pair]) -> None:
        # Probes fall back to TCP, so members stay alive in all lists if only UDP is blocked.
        is_suspected = any(
            target not in view or view[target].state != NodeState.ALIVE
            for source, target in across
            if (view := self.survey.members[source].view)
        )
        if self.survey.is_tcp or is_suspected:
            case = "partition"
        else:
            case = "new-partition" if len(sides[1]) > 1 else "no-udp-to-peers"
        # If no link works, there is no majority to compare the others with.
        has_majority = len(sides[0]) > 1
        apart = chain(*(sides[1:] if has_majority else sides))
        groups = "; ".join(_some(side, 6) for side in sides[:_EVIDENCE_MAX])
        self._add(case, apart, self._link_evidence(across), groups=groups)
        fault = InferredFault(sides=tuple(map(_ordered, reversed(sides))))
        self.findings[-1] = replace(self.findings[-1], fault=fault)

    def _check_mtu(self) -> None:
        tested = [node for node in self.survey.nodes if node.largest and not node.is_alias]
        limited = defaultdict(list)
        for node in tested:
            if node.mtu and node.name not in {*self._late, *self._absent}:
                limited[node.largest].append(node)
        for size, nodes in limited.items():
            names = [node.label for node in nodes]
            evidence = [
                (_US, f"padded ping {name}: no answer above {size:,} bytes") for name in names
            ]
            is_everywhere = len(nodes) == len(tested)
            case = "mtu-everywhere" if is_everywhere else "mtu"
            blamed = () if is_everywhere and len(names) > 1 else names
            self._add(case, blamed, evidence, size=size, mtu=nodes[0].mtu)

    def _tcp_failures_explained(self, nodes: list[SurveyedNode]) -> set[str]:
        """Return the members with packet loss or stalls, which break TCP too."""
        explained = {*self.stalls, *self._late, *self._absent}
        explained.update(*(loss.nodes for loss in self.losses))
        if self.losses[-1].nacks > _TCP_LOSS * self.losses[-1].answered > 1:
            explained |= {node.name for node in nodes if node.tcp in ("timeout", "silent")}
        return explained

    def _check_tcp(self) -> None:
        """Report nodes that answer pings but no request over TCP."""
        nodes = [node for node in self.survey.nodes if self.survey.answers(node)]
        explained = self._tcp_failures_explained(nodes)
        failed = {
            node: node.reply
            for node in nodes
            if node.reply and node.reply.kind != "ok" and node.name not in explained
            if not (node.reply.kind == "silent" and node.mtu)
        }
        blocked = [node for node in failed if node.tcp in _BLOCKED]
        if len(blocked) > 1 and blocked == [node for node in nodes if not node.given]:
            self.notes.append(
                "Over TCP, this machine reaches only the given addresses, which suggests its own "
                "firewall. The other members' lists were not read."
            )
            return
        for node, reply in failed.items():
            if reply.kind == "unsupported":
                self.notes.append(f"{node.title} {_reply_text(reply)}.")
                continue
            case = "no-tcp" if reply.kind in _BLOCKED else "no-reply"
            self._add(case, [node.label], self._node_evidence(node), problem=_reply_text(reply))

    def _faulty_members(self) -> set[str]:
        """Return the members whose fault explains why lists differ about them."""
        # A low MTU or blocked TCP may be why a list is stale, but the user must know that it is.
        faults = (fault for fault in self.findings if fault.cause not in ("mtu", "tcp-blocked"))
        moved = {str(node.found_at) for node in self.survey.nodes if node.found_at}
        return moved.union(*(fault.nodes for fault in faults))

    def _check_views(self) -> None:
        """Report lists that differ in both of two readings, unless a node's fault explains it."""
        known = self._faulty_members()
        lists = {
            node: (live_members(node.view), live_members(node.earlier))
            for node in self.survey.nodes
            if node.view and node.earlier and not node.is_replaced and node.label not in known
        }
        listed_twice = chain(*(now & before for now, before in lists.values()))
        stable = {(name, address) for name, address in listed_twice if name not in known}
        groups: dict[frozenset[tuple[str, Address]], list[SurveyedNode]] = defaultdict(list)
        for node, (now, before) in lists.items():
            groups[frozenset(stable - now - before)].append(node)
        if len(groups) < 2:
            return
        best, *others = sorted(groups, key=lambda missing: (len(missing), -len(groups[missing])))
        evidence = [
            (groups[missing][0].label, f"lacks {_some((name for name, _ in missing), 6)}")
            for missing in (*others, best)
            if missing
        ]
        nodes = [node for missing in others for node in groups[missing]]
        is_separate = all(lists[node][0].isdisjoint(stable - best) for node in nodes)
        self._add(
            "separate" if is_separate else "split-view", [node.label for node in nodes], evidence
        )

    def _check_late_acks(self) -> None:
        """Report slow members. Over TCP, loss also delays acks, but those of all members alike."""
        members, is_tcp = self.survey.members, self.survey.is_tcp
        late = {name: rtts(acks) for name, acks in self._late.items() if name not in self.stalls}
        counts = [len(self._late_acks.get(name, ())) for name in members]
        usual = median_low(counts) if is_tcp and late else 0
        alike = _ordered(name for name in late if len(late[name]) <= _LATE_RATIO * usual)
        if alike:
            evidence = [(_US, f"ping {name}: {len(late[name])} late acks") for name in alike]
            self._add("late-everywhere", (), evidence)
        for name in _ordered(late.keys() - alike):
            delays, pings = late[name], members[name].pings
            evidence = [(_US, f"ping {name}: answered after {rtt:.2f} s") for rtt in delays]
            case = "late-tcp" if is_tcp else "late"
            self._add(
                case, [name], evidence, late=len(delays), pings=len(pings), longest=max(delays)
            )

    def _check_stalls_and_loss(self) -> None:
        for name, spans in self.stalls.items():
            evidence = []
            for start, end in spans:
                result = f"no answer for {end - start:.1f} s, from {period(start, start)}"
                evidence.append((_US, f"ping {name}: {result}"))
            longest = max(end - start for start, end in spans)
            self._add("stalls", [name], evidence, times=times(len(spans)), longest=longest)
        self._check_late_acks()
        for nodes, nacks, answered in filter(losses.is_significant, self.losses):
            ends = " and ".join([*nodes, "its peers"][:2]) if nodes else "members"
            pairs = [pair for pair in self._working if set(nodes) <= set(pair)]
            pairs.sort(key=lambda pair: -count(self._working[pair], "nack"))
            rate, evidence = round(100 * nacks / answered, 1), self._link_evidence(pairs)
            self._add("loss", nodes, evidence, nacks=nacks, answered=answered, rate=rate, ends=ends)

    def _note_coverage(self) -> None:
        members, product = self.survey.members, self.survey.product
        if members and self._request.product is None and not product.joining.roles:
            self.notes.append(f"Assumed {product.title}; specify the product if it is another.")
        for (problem, peers), titles in self._noted.items():
            subject = f"each of {abbreviated(titles, 4)}" if len(titles) > 1 else titles[0]
            self.notes.append(f"From this machine, {subject} {problem}. {peers}.")
        if self.survey.is_interrupted:
            self.notes.append(f"Interrupted after {self.survey.end - self.survey.start:.0f} s.")
        if absent := _ordered(self._absent - self._blamed):
            self.notes.append(f"{abbreviated(absent)} briefly answered no ping, as in a restart.")
        if self._congested:
            self.notes.append(
                f"Packet loss was not measured at {_some(self._congested)}: "
                "a member drops packets to all peers while it waits for an unreachable one."
            )
        if self._own_stalls:
            self.notes.append(
                f"Pings to {_some(self._own_stalls)} went unanswered for a while, "
                "but so did those to the other members, or peers still got answers. That suggests "
                "this machine's own network or CPU."
            )
        skipped = defaultdict(set)
        for node in members.values():
            if node.excluded and not node.is_forbidden:
                skipped[node.excluded].add(node.name)
            if not node.is_replaced:
                for name in {name for name, _ in live_members(node.view)} - members.keys():
                    skipped["not listed by a given address"].add(name)
        for reason, names in skipped.items():
            self.notes.append(f"Not contacted ({reason}): {_some(names)}.")
        if undecided := len(set(map(link_of, self.survey.links)) - self.states.keys()):
            self.notes.append(f"{plural(undecided, 'link')} got too few replies to be judged.")
        if len(members) == 1:
            self.notes.append(
                "The only member lists no peers. If it has any, it is cut off from them."
            )
