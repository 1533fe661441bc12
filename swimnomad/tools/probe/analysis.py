"""Turn a survey into findings about the cluster, and notes about this machine's own view."""

from __future__ import annotations

import re
import tomllib
from collections import defaultdict
from collections.abc import Iterable
from pathlib import Path
from statistics import median_low
from typing import Final

import msgspec
from msgspec.structs import replace

from swimnomad.base.names import Address, Value
from swimnomad.base.prose import abbreviated, natural_order, plural, times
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
    rtts,
)

_US: Final = "this machine"
_UNASKED: Final = "No peer could say whether it reaches it"
_BLOCKED: Final = ("refused", "timeout", "unreachable")
_LATE_RATIO: Final = 3
"""Multiple of the median number of late acks above which a member stands out."""
_TCP_LOSS: Final = 0.1
"""The rate of failed round trips above which two failed connections may be chance."""
_EVIDENCE_MAX: Final = 6
_Seen = list[tuple[str, str]]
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


def _make_finding(
    survey: ClusterSurvey, key: str, nodes: Iterable[str], seen: _Seen, **values: object
) -> Finding:
    """Return the finding for a case; `values` fill in its summary."""
    case, names = _CASES[key], _ordered(nodes)
    hints = survey.product.hints._asdict()
    hints["protocols"] = "TCP" if survey.product.packets == "tcp" else "TCP and UDP"
    ports = {node.address.port for node in survey.members.values() if node.name in names}
    if len(ports) == 1 and case.cause != "join-failed":
        hints["port"] = f"port {ports.pop()}"
    texts = [_TEXTS["advice"][one] for one in case.advice.split()]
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
        observations=tuple(Observation(survey.end, *one) for one in seen[:_EVIDENCE_MAX]),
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
        self._late = {name: own for name, own in self._late_acks.items() if own[1:]}
        self._absent = losses.absences(survey).keys() - self.stalls.keys() - self._late.keys()
        links = losses.relevant_links(survey, self.stalls)
        self.survey = replace(survey, links=links)
        self.states = self.survey.link_states()
        self._working = {pair: links[pair] for pair in links if self.states.get(link_of(pair))}
        slow = self._late.keys() - self.stalls.keys()  # Their late acks count as lost.
        self._reached = {name for pair in self._working for name in pair}
        self._congested = losses.congested_members(self.survey) & self._reached
        excluded = slow | self._congested
        self.losses = losses.find_losses(
            {pair: one for pair, one in self._working.items() if excluded.isdisjoint(pair)}
        )
        self.cut = {name for pair in self.states for name in pair} - self._reached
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

    def _add(self, case: str, nodes: Iterable[str], seen: _Seen, **values: object) -> None:
        self.findings.append(_make_finding(self.survey, case, nodes, seen, **values))
        self._blamed.update(self.findings[-1].nodes)

    def _seen_of(self, node: SurveyedNode) -> _Seen:
        """Return our own results for a node, and those of its peers."""
        seen = [(_US, f"{node.address} {_reply_text(node.reply)}")] if node.reply else []
        if pings := node.pings:
            seen.append((_US, f"ping {node.label}: {count(pings, 'ack')} of {len(pings)} answered"))
        return seen + self._seen_on(pair for pair in self.survey.links if pair[1] == node.name)

    def _seen_on(self, pairs: Iterable[Pair]) -> _Seen:
        seen = []
        for pair in list(pairs)[:_EVIDENCE_MAX]:
            attempts = self.survey.links.get(pair, ())
            acks, nacks = count(attempts, "ack"), count(attempts, "nack")
            if acks or nacks:
                seen.append((pair[0], f"ping {pair[1]}: {acks} of {acks + nacks} answered"))
        return seen

    def _check_pool(self) -> None:
        """Report given addresses that belong to another product or datacenter."""
        product, wanted = self.survey.product, self._request.datacenter
        found = defaultdict(list)
        for seed in self.survey.seeds:
            role, place = (seed.reply.role, seed.reply.datacenter) if seed.reply else ("", "")
            if role and product.joining.roles and role not in product.joining.roles:
                found[f"have the role {role}, so they do not run {product.title}"].append(seed)
            elif wanted and place.lower() not in ("", wanted):
                found[f"are in datacenter {place}, not {wanted}"].append(seed)
        for problem, seeds in found.items():
            seen = [(str(seed.address), f"its members {problem}") for seed in seeds]
            self._add("other-pool", [seed.label for seed in seeds], seen, problem=problem)

    def _check_node(self, node: SurveyedNode) -> None:
        """Explain a node whose acks do not reach us."""
        survey, names, reply, seen = self.survey, [node.label], node.reply, self._seen_of(node)
        members = survey.members.values()
        if node.name in self._reached and reply:
            problem = "answers no ping" if reply.kind == "ok" else _reply_text(reply)
            self._noted[problem, "Its peers reach it"].append(node.title)
        elif problem := self._advertise_problem(node):
            seen += [(str(one), f"lists {node.title}") for one in sorted(node.listed_by)]
            is_sure = node.name in self.cut or not node.found_at or node.is_forbidden
            case = "advertise" if is_sure else "advertise-from-here"
            self._add(case, names, seen, address=node.address, problem=problem)
        elif reply is None or (node.name and node.excluded and node.name not in self.cut):
            return
        elif node.is_replaced:
            if any(one.name in node.view and one.listed_by & node.listed_by for one in members):
                self.notes.append(
                    f"{node.name} is still listed, but another member has its address."
                )
            else:
                seen = [(str(node.address), f"lists only {abbreviated(_ordered(node.view), 4)}")]
                self._add("reused-address", names, seen, address=node.address)
        elif reply.kind != "ok":
            self._check_failure(node, reply, seen)
        elif node.name in self.cut:
            self._add("no-udp" if survey.product.packets == "udp" else "no-acks", names, seen)
        elif self._has_replies and not node.is_alias:
            self._noted["answers no ping", _UNASKED].append(node.title)

    def _is_lone_loopback(self, node: SurveyedNode) -> bool:
        """Return whether a member on this machine advertises loopback to peers elsewhere."""
        others = self.survey.members.values()
        return (
            node.name in self.cut
            and node.is_loopback
            and not all(one.is_loopback for one in others)
        )

    def _advertise_problem(self, node: SurveyedNode) -> str:
        if self._is_lone_loopback(node):
            return "a loopback address, which its peers cannot reach"
        if node.found_at:
            return f"but answers at {node.found_at}"
        if node.is_forbidden:
            return f"an address that is {node.excluded}, and so was not contacted"
        twins = (one for one in self.survey.members.values() if one.address == node.address)
        owner = next(filter(self.survey.answers, twins), None)
        return f"where {owner.name} answers" if owner and not node.is_replaced else ""

    def _check_failure(self, node: SurveyedNode, reply: Reply, seen: _Seen) -> None:
        """Explain a node that rejects us or is silent, and that no peer is known to reach."""
        kind, names, problem = reply.kind, [node.label], f"{node.title} {_reply_text(reply)}"
        problem += ", and its peers cannot reach it" * (node.name in self.cut)
        case: str = kind if kind in _CASES else "wrong-port"
        namesakes = (one for one in self.survey.seeds if one.view and one.given == node.given)
        if kind in KEY_ERRORS:
            case = "key-or-label" if kind == "wrong-key" and self._request.label else "wrong-key"
        elif node.name in self.survey.members and kind in NO_ANSWER:
            if node.entry and node.entry.state != NodeState.ALIVE:
                problem += "; it is suspected or marked failed"
            elif node.name not in self.cut and not node.given:
                self._noted[_reply_text(reply), _UNASKED].append(node.title)
                return
            if kind in ("timeout", "unreachable"):
                self._gone.append((node, problem))
                return
            case = "stopped" if kind == "refused" else "paused"
        elif kind == "unresolved":
            names, problem = [node.given], f"{node.given} {_reply_text(reply)}"
            seen = [(_US, f"DNS lookup of {node.given}: {reply.detail}")]
        elif any(one.is_ipv6 != node.is_ipv6 for one in namesakes):
            self.notes.append(f"{problem}, but the name works with the other IP version.")
            return
        elif use := self.survey.product.hints.other_ports.get(node.address.port):
            problem += f"; {node.address.port} is the {use} port of {self.survey.product.title}"
            case = "wrong-port"
        if self._has_lists and _CASES[case].cause == "join-failed":
            problem += ". Another given address works, and one is enough to join"
        self._add(case, names, seen, problem=problem)

    def _check_gone(self) -> None:
        """Report members whose hosts do not answer at all. Several of them are one fault."""
        if self._gone:
            seen = [one for node, _ in self._gone[:2] for one in self._seen_of(node)[:3]]
            names, problem = [node.name for node, _ in self._gone], self._gone[0][1]
            self._add("several-gone" if names[1:] else "gone", names, seen, problem=problem)

    def _check_forgotten(self) -> None:
        """Report the failed members that only Serf still knows, such as an old partition's."""
        nodes = [one for one in self.survey.nodes if not one.is_replaced]
        known = {entry.wire_name for node in nodes for entry in node.view.values()} | self._blamed
        lists = {one.label: set(one.reply.forgotten) - known for one in nodes if one.reply}
        seen = [
            (by, f"lists as failed: {abbreviated(_ordered(own))}")
            for by, own in lists.items()
            if own
        ]
        if seen:
            self._add("forgotten", set().union(*lists.values()), seen)

    def _check_tags(self) -> None:
        """Run the consistency checks of `diagnose` on the live members' tags."""
        survey = self.survey
        records = [
            NodeFacts(name, survey.product.name).read(tag_statements(node.entry.tags))
            for name, node in survey.members.items()
            if node.entry and node.entry.is_live and survey.product.joining.roles
        ]
        for one in check_nodes(records)[0]:
            seen = tuple(Observation(survey.end, e.writer, f"tag {e.text}") for e in one.evidence)
            self.findings.append(
                replace(one, start=survey.start, end=survey.end, evidence=(), observations=seen)
            )

    def _check_replies(self) -> None:
        """Report that no ping at all was answered, which leaves the links untested."""
        survey = self.survey
        seen = [one for node in survey.nodes[:_EVIDENCE_MAX] for one in self._seen_of(node)]
        if survey.is_out_of_reach and self._has_lists:
            self._add("out-of-reach", (), seen)
        elif self._has_lists and not self._has_replies:
            case = f"no-replies-{survey.product.packets}"
            self._add(case, (), seen, address=survey.reply_address)

    def _check_links(self) -> None:
        """Explain the broken links as a partition, an isolated node or single links."""
        states = {pair: ok for pair, ok in self.states.items() if self._blamed.isdisjoint(pair)}
        broken = {pair for pair, works in states.items() if not works}
        for cluster in components(_ordered({name for pair in states for name in pair}), states):
            sides = components(cluster, states.keys() - broken)
            side_of = {name: number for number, side in enumerate(sides) for name in side}
            across = {(a, b) for a, b in broken if side_of.get(a) != side_of.get(b)}
            if across and len(cluster) > 2:
                self._report_split(
                    sides, [way for a, b in sorted(across) for way in ((a, b), (b, a))]
                )
                states = {pair: works for pair, works in states.items() if pair not in across}
                broken -= across
        for pair in sorted(broken):
            relayed = ". Other members relay their probes, so the logs may not show it"
            seen = self._seen_on([pair, pair[::-1]])
            if seen[1:]:
                self._add("broken-link", pair, seen, relayed=relayed * (set(pair) <= self._reached))
            else:
                source, target = pair if seen[0][0] == pair[0] else pair[::-1]
                self._add("one-way", pair, seen, source=source, target=target)

    def _report_split(self, sides: list[list[str]], across: list[Pair]) -> None:
        # Probes fall back to TCP, so members stay alive in all lists if only UDP is blocked.
        is_doubted = self.survey.product.packets == "tcp" or any(
            other not in view or view[other].state != NodeState.ALIVE
            for one, other in across
            if (view := self.survey.members[one].view)
        )
        case = "partition" if is_doubted else "new-partition" if sides[1][1:] else "no-udp-to-peers"
        # If no link works, there is no majority to compare the others with.
        apart = [name for side in sides[bool(sides[0][1:]) :] for name in side]
        groups = "; ".join(abbreviated(_ordered(side), 6) for side in sides[:_EVIDENCE_MAX])
        self._add(case, apart, self._seen_on(across), groups=groups)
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
            seen = [(_US, f"padded ping {name}: no answer above {size:,} bytes") for name in names]
            if len(nodes) < len(tested):
                self._add("mtu", names, seen, size=size, mtu=nodes[0].mtu)
            else:
                self._add(
                    "mtu-everywhere", () if names[1:] else names, seen, size=size, mtu=nodes[0].mtu
                )

    def _check_tcp(self) -> None:
        """Report nodes that answer pings but no request over TCP."""
        nodes = [node for node in self.survey.nodes if self.survey.answers(node)]
        # Loss, stalls and a low MTU break TCP too.
        explained = {
            *self.stalls,
            *self._late,
            *self._absent,
            *(name for loss in self.losses for name in loss.nodes),
        }
        if self.losses[-1].nacks > _TCP_LOSS * self.losses[-1].answered > 1:
            explained |= {node.name for node in nodes if node.tcp in ("timeout", "silent")}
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
            self._add(case, [node.label], self._seen_of(node), problem=_reply_text(reply))

    def _check_views(self) -> None:
        """Report lists that differ in both of two readings, unless a node's fault explains it."""
        # A low MTU or blocked TCP may be why a list is stale, but the user must know that it is.
        faults = (one for one in self.findings if one.cause not in ("mtu", "tcp-blocked"))
        known = {name for finding in faults for name in finding.nodes}
        known |= {str(node.found_at) for node in self.survey.nodes if node.found_at}
        lists = {
            node: (live_members(node.view), live_members(node.earlier))
            for node in self.survey.nodes
            if node.view and node.earlier and not node.is_replaced and node.label not in known
        }
        stable = {
            one for now, before in lists.values() for one in now & before if one[0] not in known
        }
        groups: dict[frozenset[tuple[str, Address]], list[SurveyedNode]] = defaultdict(list)
        for node, (now, before) in lists.items():
            groups[frozenset(stable - now - before)].append(node)
        if len(groups) < 2:
            return
        best, *others = sorted(groups, key=lambda missing: (len(missing), -len(groups[missing])))
        seen = [
            (
                groups[missing][0].label,
                f"lacks {abbreviated(_ordered(one[0] for one in missing), 6)}",
            )
            for missing in (*others, best)
            if missing
        ]
        nodes = [node for missing in others for node in groups[missing]]
        is_separate = all(lists[node][0].isdisjoint(stable - best) for node in nodes)
        self._add("separate" if is_separate else "split-view", [one.label for one in nodes], seen)

    def _check_late_acks(self) -> None:
        """Report slow members. Over TCP, loss also delays acks, but those of all members alike."""
        members, is_tcp = self.survey.members, self.survey.product.packets == "tcp"
        late = {name: rtts(own) for name, own in self._late.items() if name not in self.stalls}
        counts = [len(self._late_acks.get(name, ())) for name in members]
        usual = median_low(counts) if is_tcp and late else 0
        alike = _ordered(name for name in late if len(late[name]) <= _LATE_RATIO * usual)
        if alike:
            seen = [(_US, f"ping {name}: {len(late[name])} late acks") for name in alike]
            self._add("late-everywhere", (), seen)
        for name in _ordered(late.keys() - alike):
            own, pings = late[name], members[name].pings
            seen = [(_US, f"ping {name}: answered after {rtt:.2f} s") for rtt in own]
            case = "late-tcp" if is_tcp else "late"
            self._add(case, [name], seen, late=len(own), pings=len(pings), longest=max(own))

    def _check_stalls_and_loss(self) -> None:
        for name, spans in self.stalls.items():
            seen = [
                (
                    _US,
                    f"ping {name}: no answer for {end - start:.1f} s, from {period(start, start)}",
                )
                for start, end in spans
            ]
            longest = max(end - start for start, end in spans)
            self._add("stalls", [name], seen, times=times(len(spans)), longest=longest)
        self._check_late_acks()
        for nodes, nacks, answered in filter(losses.is_significant, self.losses):
            ends = " and ".join([*nodes, "its peers"][:2]) if nodes else "members"
            pairs = [pair for pair in self._working if set(nodes) <= set(pair)]
            pairs.sort(key=lambda pair: -count(self._working[pair], "nack"))
            rate, seen = round(100 * nacks / answered, 1), self._seen_on(pairs)
            self._add("loss", nodes, seen, nacks=nacks, answered=answered, rate=rate, ends=ends)

    def _note_coverage(self) -> None:
        members, product = self.survey.members, self.survey.product
        if members and self._request.product is None and not product.joining.roles:
            self.notes.append(f"Assumed {product.title}; specify the product if it is another.")
        for (problem, peers), titles in self._noted.items():
            subject = f"each of {abbreviated(titles, 4)}" if titles[1:] else titles[0]
            self.notes.append(f"From this machine, {subject} {problem}. {peers}.")
        if self.survey.is_interrupted:
            self.notes.append(f"Interrupted after {self.survey.end - self.survey.start:.0f} s.")
        if absent := _ordered(self._absent - self._blamed):
            self.notes.append(f"{abbreviated(absent)} briefly answered no ping, as in a restart.")
        if self._congested:
            self.notes.append(
                f"Packet loss was not measured at {abbreviated(_ordered(self._congested))}: "
                "a member drops packets to all peers while it waits for an unreachable one."
            )
        if self._own_stalls:
            self.notes.append(
                f"Pings to {abbreviated(_ordered(self._own_stalls))} went unanswered for a while, "
                "but so did those to the other members, or peers still got answers. That suggests "
                "this machine's own network or CPU."
            )
        skipped = defaultdict(set)
        for node in members.values():
            if node.excluded and not node.is_forbidden:
                skipped[node.excluded].add(node.name)
            for name, _ in () if node.is_replaced else live_members(node.view):
                if name not in members:
                    skipped["not listed by a given address"].add(name)
        for reason, names in skipped.items():
            self.notes.append(f"Not contacted ({reason}): {abbreviated(_ordered(names))}.")
        if undecided := len(set(map(link_of, self.survey.links)) - self.states.keys()):
            self.notes.append(f"{plural(undecided, 'link')} got too few replies to be judged.")
        if len(members) == 1:
            self.notes.append(
                "The only member lists no peers. If it has any, it is cut off from them."
            )
