"""Narrates a run as it happens, printing one timestamped line per event.

On a terminal, a table below the lines shows each agent's view of every member. The table is omitted
for the simulator, which is too fast to watch, and for clusters too large to fit.
"""

import json
from collections import Counter
from collections.abc import Collection, Mapping
from itertools import permutations

from rich.live import Live
from rich.table import Table
from rich.text import Text
lazy import httpx
lazy from rich.console import Console

from swimnomad.base.prose import all_of, plural, some_names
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
from swimnomad.scenario.facts.events import (
    ApiListening,
    CheckDecided,
    NetworkStalled,
    RunClosed,
    RunStarted,
    StartedConverged,
    StepEnded,
    StepStarted,
)
from swimnomad.scenario.results.check_text import check_lines
from swimnomad.scenario.spec.capabilities import capabilities
from swimnomad.scenario.steps.base.keywords import word_of
from swimnomad.scenario.steps.nodes import ForceLeaveStep
lazy from swimnomad.scenario.spec.initial_conditions import Setup

SMALL_MAX = 8
"""Maximum cluster size for showing the table."""
WIDE = 80
"""Minimum terminal width, in columns, for showing addresses in the table."""
STATUS_WIDTH = len("suspect")
QUERY_TIMEOUT = 2.0
"""Seconds to wait for the answer to the demo's HTTP query."""
EXPLANATIONS: Mapping[str, str] = {
    "kill": "the process dies without warning, so its peers' probes fail",
    "pause": "its sockets stay open, but it does not answer",
    "resume": "it reads the queued packets, and refutes any suspicion",
    "force-leave": "an operator declares that it will not return",
    "prune": "one agent removes it, and gossip spreads the change",
    "leave": "it announces this, so no peer suspects it",
    "restart": "it overrides its old status with a higher incarnation",
    "partition": "each side will mark the other failed",
    "loss": "lost probes are retried through peers and over TCP",
    "stall": "marking a node failed now is a false positive",
    "heal": "members that were marked failed can rejoin",
}
"""Explanations for newcomers, each appended to the first step of its type."""


class Narrator:
    """An observer that narrates one run on a console."""

    def __init__(self, console: Console) -> None:
        self._console = console
        self._live: Live | None = None
        self._explained: set[str] = set()
        self._announced: set[str] = set()
        """The descriptions of the steps that have started."""
        self._is_in_step = False
        self._has_failed = False
        """Whether a step has failed, which ends the run."""
        self._latest = 0.0
        """Time of the last line printed, or of the end of a step if that is later."""
        self._lives: dict[str, Life] = {}
        self._stopped: set[str] = set()
        """The nodes that have stopped, and have not rejoined since."""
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
            case StepStarted(now, word, text):
                self._show_step(now, word, text)
            case StepEnded(now):
                self._latest = max(now, self._latest)
            case StepDone(time=now, text=text):
                self._is_in_step = False
                # The nodes behind a target such as `leader` are known only now.
                if text not in self._announced and not self._has_failed:
                    self._print(now, f"done: {text}", "magenta")
            case CheckDecided(now, result) if not result.passed:
                # A step reports a check only if it fails.
                self._has_failed |= self._is_in_step and not result.unknown
                for line in check_lines(result):
                    self._print(now, line, "bold yellow" if result.unknown else "bold red")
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
                if not self._urls:
                    self._print(0.0, f"{node} serves its HTTP API at {url}")
                self._urls[node] = url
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
                self._print(now, f"{all_of(len(nodes), 'node')} see each other as alive")
            case ClaimRefuted(now, node, _, accuser, incarnation) if accuser == node:
                is_rejoin = node in self._stopped
                self._stopped.discard(node)
                action = "rejoins" if is_rejoin else "corrects its entry in a peer's list"
                self._print(now, f"{node} {action} with incarnation {incarnation}")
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
        self._console.print(Text(printable(scenario.description or scenario.name), "bold"))
        self._print(0.0, f"starting {plural(count, 'node')}")

    def _show_step(self, now: float, word: str, text: str) -> None:
        """Print a step when it starts, so that it comes before its effects."""
        self._is_in_step = True
        self._announced.add(text)
        if word in EXPLANATIONS and word not in self._explained:
            self._explained.add(word)
            text += f": {EXPLANATIONS[word]}"
        self._print(now, text, "bold")

    def _show_life(self, now: float, node: str, region: str, life: Life) -> None:
        is_news = node in self._lives and not self._is_in_step  # A step describes its own effect.
        self._lives[node] = life
        self._regions.add(region)
        if life in ("killed", "left"):
            self._stopped.add(node)
            for subject, seen in self._views.pop(node, {}).items():
                self._counts[subject, seen] -= 1
        if is_news:
            self._print(now, f"{node} has left" if life == "left" else f"{node} is {life}")

    def _show_view(self, now: float, observer: str, subject: str, seen: str) -> None:
        """Print when the first peer sees a member's new status, and when all peers do."""
        before = self._views.setdefault(observer, {}).get(subject)
        if before == seen:
            return
        self._views[observer][subject] = seen
        self._counts[subject, seen] += 1
        running = [node for node, life in self._lives.items() if life == "running"]
        if before is None:  # While nodes join, only the end of it is worth a line.
            is_relevant = seen == "alive" and observer in running and subject in running
            if is_relevant and self._see_each_other(running):
                self._print(now, f"{all_of(len(running), 'node')} see each other as alive")
            return
        self._counts[subject, before] -= 1
        count, peers = self._counts[subject, seen], len(running) - (subject in running)
        if count == 1:
            self._print(now, f"{observer} sees {subject} as {seen}")
        elif count >= peers:
            self._print(now, f"{all_of(count, 'peer')} see {subject} as {seen}")

    def _see_each_other(self, nodes: Collection[str]) -> bool:
        """Return whether each of these nodes lists all the others as alive."""
        # The counts are quick to check, but include the views of paused and leaving nodes.
        if any(self._counts[node, "alive"] < len(nodes) - 1 for node in nodes):
            return False
        return all(
            self._views.get(observer, {}).get(subject) == "alive"
            for observer, subject in permutations(nodes, 2)
        )

    def _print(self, now: float, text: str, style: str = "") -> None:
        # Real agents report with different delays, and a finished step has its start time.
        self._latest = max(now, self._latest)
        time = (f"{self._latest:6.2f} s  ", "dim")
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


class DemoNarrator(Narrator):
    """A narrator that also queries an agent's HTTP API, once the killed node is marked failed."""

    def _show_step(self, now: float, word: str, text: str) -> None:
        if word == word_of(ForceLeaveStep):
            self._show_members(now, f"{self._urls['s1']}/v1/agent/members")
        super()._show_step(now, word, text)

    def _show_members(self, now: float, url: str) -> None:
        try:
            answer = httpx.get(url, timeout=QUERY_TIMEOUT, trust_env=False).raise_for_status()
        except httpx.HTTPError as error:
            self._print(now, f"GET {url} failed: {error}", "red")
            return
        self._print(now, f"GET {url} returns these Members:", "cyan")
        for member in sorted(answer.json()["Members"], key=lambda member: member["Name"]):
            fields = json.dumps({key: member[key] for key in ("Name", "Addr", "Status")})
            self._console.print(Text(f"{'':12}{fields.removesuffix('}')}, …}}", "cyan"))
