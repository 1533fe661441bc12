"""Narrates a run as it happens, printing one timestamped line per event.

On a terminal, a table below the lines shows each agent's view of every member. The table is omitted
for the simulator, which is too fast to watch, and for clusters too large to fit.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Mapping
from typing import TYPE_CHECKING

from rich.live import Live
from rich.table import Table
from rich.text import Text

from swimnomad.base.prose import some_names
from swimnomad.base.texts import printable
from swimnomad.cli.common.output import styled
from swimnomad.protocol.cluster_events import (
    ClaimRefuted,
    ErrorOccurred,
    FaultEnded,
    IsolationChanged,
    LeadershipChanged,
    Life,
    LifeChanged,
    RunEvent,
    StepDone,
    ViewChanged,
)
from swimnomad.scenario.results.terminal import check_lines
from swimnomad.scenario.runtime.observer import (
    ApiListening,
    CheckDecided,
    NetworkStalled,
    RunClosed,
    RunStarted,
    StartedConverged,
    StepStarted,
)
from swimnomad.scenario.spec.capabilities import capabilities

if TYPE_CHECKING:
    from rich.console import Console

    from swimnomad.scenario.spec.cluster import Setup

SMALL_MAX = 8
"""Maximum cluster size for printing every view change instead of only the first and last."""
WIDE = 80
"""Minimum terminal width, in columns, for showing addresses in the table."""
STATUS_WIDTH = len("suspect")
EXPLANATIONS: Mapping[str, str] = {
    "kill": "The process dies without warning. Probes go unanswered, so it is marked suspect, and "
    "then failed unless it refutes the suspicion in time. If it was the leader, the others elect "
    "a new one.",
    "pause": "A paused process keeps its sockets open but does not respond, so it looks dead.",
    "resume": "The process reads the messages that queued up, and refutes any suspicion.",
    "force-leave": "An operator tells one agent that a failed member will not return. Gossip "
    "spreads the change, and every node marks the member as left.",
    "prune": "An operator tells one agent to remove a member. Gossip spreads the change.",
    "leave": "The agent announces that it is leaving, so it is marked left and never suspected.",
    "restart": "The agent starts again. If the others list it as failed or left, it rejoins "
    "with a higher incarnation number and is marked alive.",
    "partition": "The two sides cannot communicate. Each side marks the other as failed.",
    "loss": "Lost probes are retried through other nodes and over TCP.",
    "stall": "No packets get through for a while. A member that is marked failed during the stall, "
    "or soon after it, is a false positive.",
    "heal": "Connectivity is restored, and members that were marked failed rejoin.",
}
"""Explanations for newcomers, each printed before the first step of its type."""


class Narrator:
    """An observer that narrates one run on a console."""

    def __init__(self, console: Console) -> None:
        self._console = console
        self._live: Live | None = None
        self._explained: set[str] = set()
        self._is_in_step = False
        self._has_failed = False
        """Whether a step has failed, which ends the run."""
        self._latest = 0.0
        """Timestamp of the last line printed."""
        self._lives: dict[str, Life] = {}
        self._regions: set[str] = set()
        self._urls: dict[str, str] = {}
        self._views: dict[str, dict[str, str]] = {}
        """Status of each member, by observing node."""
        self._counts: Counter[tuple[str, str]] = Counter()
        """Number of observing nodes, by member and status."""
        self._leaders: dict[str, str | None] = {}
        self._isolated: Collection[str] = ()

    def __call__(self, event: RunEvent) -> None:
        match event:
            case RunStarted(scenario, backend):
                self._start(scenario, backend)
            case RunClosed() if self._live is not None:
                self._live.stop()
            case StepStarted(now, word):
                self._is_in_step = True
                if word in EXPLANATIONS and word not in self._explained:
                    self._explained.add(word)
                    self._print(now, f"{word}: {EXPLANATIONS[word]}", "bold")
            case StepDone(time=now, text=text):
                self._is_in_step = False
                if not self._has_failed:
                    # The event has the step's start time; keep the timestamps in order.
                    self._print(max(now, self._latest), f"done: {text}", "magenta")
            case CheckDecided(now, result):
                self._has_failed |= self._is_in_step  # Only a failing step reports a check.
                for line in check_lines(result):
                    self._print(now, line, "green" if result.passed else "bold red")
            case NetworkStalled(time=now, text=text, until=until):
                self._print(now, f"the network stalls for {until - now:.3g} s: {text}", "yellow")
            case FaultEnded(now, step):
                self._print(now, f"{step} is over")
            case ErrorOccurred(now, node, text):
                self._print(now, f"error{f' at {node}' if node else ''}: {text}", "red")
            case _:
                self._show_cluster_change(event)

    def _show_cluster_change(self, event: RunEvent) -> None:
        match event:
            case ViewChanged(now, observer, subject, seen):
                self._show_view(now, observer, subject, seen)
            case LifeChanged(now, node, region, life):
                self._show_life(now, node, region, life)
            case ApiListening(node, url):
                self._urls[node] = url
                self._print(0.0, f"{node} listens on {url}")
            case IsolationChanged(now, isolated):
                before, self._isolated = self._isolated, isolated
                if new := [node for node in isolated if node not in before]:
                    self._print(now, f"{some_names(new)} cannot reach most other nodes")
                if back := [node for node in before if node not in isolated]:
                    self._print(now, f"{some_names(back)} can reach most other nodes again")
            case StartedConverged(now, nodes):
                for observer in nodes:
                    self._views[observer] = {node: "alive" for node in nodes if node != observer}
                self._counts.update({(node, "alive"): len(nodes) - 1 for node in nodes})
                self._print(now, f"all {len(nodes)} nodes see each other as alive")
            case ClaimRefuted(time=now, node=node, claim=claim, incarnation=incarnation):
                what = "an outdated claim" if claim == "alive" else f"that it is {claim}"
                self._print(now, f"{node} refutes {what} (incarnation {incarnation})")
            case LeadershipChanged(time=now, node=leader, region=region):
                self._leaders[region] = leader
                text = f"{leader} is the leader" if leader else "no leader"
                self._print(now, f"{text} in {region}" if len(self._regions) > 1 else text)
            case _:
                pass

    def _start(self, scenario: Setup, backend: str) -> None:
        count = len(scenario.cluster.node_regions)
        is_watchable = count <= SMALL_MAX and not capabilities(backend).is_simulated
        if is_watchable and self._console.is_terminal:
            # Refresh manually: Rich's refresh thread would read the views while they change.
            self._live = Live(get_renderable=self._table, console=self._console, auto_refresh=False)
            self._live.start()
        self._print(0.0, f"{scenario.description or scenario.name} {count} nodes start.", "bold")

    def _show_life(self, now: float, node: str, region: str, life: Life) -> None:
        is_news = node in self._lives and not self._is_in_step  # A step describes its own effect.
        self._lives[node] = life
        self._regions.add(region)
        if life in ("killed", "left"):
            for subject, seen in self._views.pop(node, {}).items():
                self._counts[subject, seen] -= 1
        if is_news:
            self._print(now, f"{node} has left" if life == "left" else f"{node} is {life}")

    def _show_view(self, now: float, observer: str, subject: str, seen: str) -> None:
        """Print a view change. In a large cluster, print only the first and last node to see it."""
        before = self._views.setdefault(observer, {}).get(subject)
        if before == seen:
            return
        self._views[observer][subject] = seen
        self._counts[subject, seen] += 1
        if before is not None:
            self._counts[subject, before] -= 1
        if len(self._lives) <= SMALL_MAX:
            change = seen if before is None else f"{before} -> {seen}"
            self._print(now, f"{observer} sees {subject}: {change}")
            return
        count = self._counts[subject, seen]
        others = sum(life == "running" for node, life in self._lives.items() if node != subject)
        if count >= others:
            self._print(now, f"all {others} others see {subject}: {seen}")
        elif count == 1 and before is not None:
            self._print(now, f"{observer} sees {subject} first: {before} -> {seen}")

    def _print(self, now: float, text: str, style: str = "") -> None:
        self._latest = now
        time = (f"{max(now, 0.0):6.2f} s  ", "dim")
        self._console.print(Text.assemble(time, (printable(text), style)))
        if self._live is not None:
            self._live.refresh()

    def _table(self) -> Table:
        """Build the table of each agent's view of every member."""
        # Without borders or wide padding, full addresses fit in 80 columns.
        table = Table(box=None, padding=(0, 1, 0, 0), title_justify="left", title_style="bold")
        table.title = "\nMember status as seen by each agent"
        has_urls = self._console.width >= WIDE
        table.add_column("Agent")
        if has_urls:
            table.add_column("HTTP API")
        for member in self._lives:
            table.add_column(Text(printable(member)), min_width=STATUS_WIDTH)
        table.add_column("Leader")
        for observer in self._lives:
            views = self._views.get(observer, {})
            row = [Text(printable(observer), "bold")]
            if has_urls:
                row.append(Text(self._urls.get(observer, "")))
            row += [styled(views.get(member, "-")) for member in self._lives]
            row.append(Text("yes" if observer in self._leaders.values() else ""))
            table.add_row(*row)
        return table
