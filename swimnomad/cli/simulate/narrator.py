"""Tells a run while it goes on: a line for everything that happens, in the run's own time.

On a terminal a table below the lines shows which status each agent gives each other one. The
simulator is too fast for that, and large clusters too wide.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Mapping, Sequence
from typing import TYPE_CHECKING

from rich.live import Live
from rich.table import Table
from rich.text import Text

from swimnomad.base.texts import printable
from swimnomad.cli.common.output import styled
from swimnomad.scenario.results.terminal import check_lines
from swimnomad.scenario.runtime.observer import Life, RunObserver
from swimnomad.scenario.spec.targets import some_names

if TYPE_CHECKING:
    from rich.console import Console

    from swimnomad.scenario.runtime.result import CheckResult
    from swimnomad.scenario.spec.cluster import Setup

SMALL_MAX = 8
"""Nodes of a cluster whose views are shown one by one; in a larger one the first and the last."""
WIDE = 80
"""Columns of a terminal that has room for addresses."""
STATUS_WIDTH = len("suspect")
EXPLANATIONS: Mapping[str, str] = {
    "kill": "The process dies without warning. Probes go unanswered, so it becomes suspect, and "
    "failed if it does not refute that in time. If it was the leader, the others elect a new one.",
    "pause": "A frozen process keeps its sockets but answers nobody. To the others it looks dead.",
    "resume": "The process learns what was said about it in the meantime, and refutes it.",
    "force-leave": "An operator tells one agent that a failed member will not come back. Gossip "
    "spreads the word, and failed becomes left everywhere.",
    "prune": "An operator tells one agent to forget a member. Gossip spreads the word.",
    "leave": "An agent that leaves announces it, so it is left at once and never suspect.",
    "restart": "The agent starts again. If the others list it as failed or left, it refutes that "
    "with a higher incarnation and is alive again.",
    "partition": "No messages pass between the two sides. Each side gives up the other.",
    "loss": "Lost probes are retried through other nodes and over TCP.",
    "stall": "Nothing gets through for a while. Members that are failed before it is over, or soon "
    "after, were given up too early.",
    "heal": "Messages pass again, and members that were given up refute it.",
}
"""Explanations of steps for newcomers, shown before the first one of its kind."""


class Teller(RunObserver):
    """Tells one run on a console."""

    def __init__(self, console: Console) -> None:
        self._console = console
        self._live: Live | None = None
        self._explained: set[str] = set()
        self._is_in_step = False
        self._has_failed = False
        """Whether a step has: it is the last one."""
        self._latest = 0.0
        """The time of the last line."""
        self._lives: dict[str, Life] = {}
        self._regions: set[str] = set()
        self._urls: dict[str, str] = {}
        self._views: dict[str, dict[str, str]] = {}
        """Observer to the status that it gives each member."""
        self._counts: Counter[tuple[str, str]] = Counter()
        """Member and status to how many see it so."""
        self._leaders: dict[str, str | None] = {}
        self._cut: Collection[str] = ()

    def begin(self, scenario: Setup, backend: str, seed: int) -> None:
        """Tell what is about to happen."""
        count = len(scenario.cluster.node_regions)
        if self._console.is_terminal and backend != "sim" and count <= SMALL_MAX:
            # Drawn after each change, not by a thread that would read while we write.
            self._live = Live(get_renderable=self._table, console=self._console, auto_refresh=False)
            self._live.start()
        self._tell(0.0, f"{scenario.description or scenario.name} {count} nodes start.", "bold")

    def close(self) -> None:
        """Leave the table as it is."""
        if self._live is not None:
            self._live.stop()

    def life(self, now: float, node: str, region: str, life: Life) -> None:
        """Tell what becomes of a process, unless a step says so."""
        is_news = node in self._lives and not self._is_in_step
        self._lives[node] = life
        self._regions.add(region)
        if life in ("killed", "left"):
            for subject, seen in self._views.pop(node, {}).items():
                self._counts[subject, seen] -= 1
        if is_news:
            self._tell(now, f"{node} is {life}")

    def reachable(self, node: str, url: str) -> None:
        """Tell where an agent can be asked."""
        self._urls[node] = url
        self._tell(0.0, f"{node} answers at {url}")

    def cut(self, now: float, nodes: Collection[str]) -> None:
        """Show which nodes are cut off, and which no longer are."""
        before, self._cut = self._cut, nodes
        if new := [node for node in nodes if node not in before]:
            self._tell(now, f"{some_names(new)} cannot reach most of the others")
        if back := [node for node in before if node not in nodes]:
            self._tell(now, f"{some_names(back)} can reach most of the others again")

    def step_begins(self, now: float, word: str) -> None:
        """Explain what the scenario does, the first time."""
        self._is_in_step = True
        if word not in self._explained:
            self._explained.add(word)
            if word in EXPLANATIONS:
                self._tell(now, f"{word}: {EXPLANATIONS[word]}", "bold")

    def step(
        self, now: float, step: str, word: str, text: str, nodes: Sequence[str], until: float | None
    ) -> None:
        """Tell what it did, unless it could not: it may have taken a while."""
        self._is_in_step = False
        if self._has_failed:
            return
        self._tell(max(now, self._latest), f"done: {text}", "magenta")

    def stall(self, now: float, name: str, text: str, nodes: Sequence[str], until: float) -> None:
        """Tell what the network does by itself."""
        self._tell(now, f"the network stalls for {until - now:.3g} s: {text}", "yellow")

    def over(self, now: float, step: str) -> None:
        """Tell what has ended."""
        self._tell(now, f"{step} is over")

    def check(self, now: float, result: CheckResult) -> None:
        """Tell what was decided, which during a step is that it failed."""
        self._has_failed |= self._is_in_step
        for line in check_lines(result):
            self._tell(now, line, "green" if result.passed else "bold red")

    def saw(
        self,
        now: float,
        observer: str,
        subject: str,
        seen: str,
        incarnation: int | None = None,
        accuser: str | None = None,
    ) -> None:
        """Tell how a view has changed; in a large cluster, the first and the last to see it."""
        before = self._views.setdefault(observer, {}).get(subject)
        if before == seen:
            return
        self._views[observer][subject] = seen
        self._counts[subject, seen] += 1
        if before is not None:
            self._counts[subject, before] -= 1
        if len(self._lives) <= SMALL_MAX:
            change = seen if before is None else f"{before} -> {seen}"
            self._tell(now, f"{observer} sees {subject}: {change}")
            return
        count = self._counts[subject, seen]
        others = sum(life == "running" for node, life in self._lives.items() if node != subject)
        if count >= others:
            self._tell(now, f"all {others} others see {subject}: {seen}")
        elif count == 1 and before is not None:
            self._tell(now, f"{observer} sees {subject} first: {before} -> {seen}")

    def all_see_all(self, now: float, nodes: Sequence[str]) -> None:
        """Tell that the cluster begins complete."""
        for observer in nodes:
            self._views[observer] = {node: "alive" for node in nodes if node != observer}
        self._counts.update({(node, "alive"): len(nodes) - 1 for node in nodes})
        self._tell(now, f"all {len(nodes)} see each other: alive")

    def refuted(self, now: float, node: str, claim: str, accuser: str, incarnation: int) -> None:
        """Tell that a node refuted a claim about itself."""
        what = "an outdated claim" if claim == "alive" else f"that it is {claim}"
        self._tell(now, f"{node} refutes {what} (incarnation {incarnation})")

    def leader(self, now: float, node: str | None, term: int, region: str) -> None:
        """Show the leader."""
        self._leaders[region] = node
        where = f" {region}" if len(self._regions) > 1 else ""
        self._tell(now, f"{node or 'nobody'} leads{where}")

    def error(self, now: float, node: str | None, text: str) -> None:
        """Tell what went wrong."""
        self._tell(now, f"error{f' at {node}' if node else ''}: {text}", "red")

    def _tell(self, now: float, text: str, style: str = "") -> None:
        self._latest = now
        time = (f"{max(now, 0.0):6.2f} s  ", "dim")
        self._console.print(Text.assemble(time, (printable(text), style)))
        if self._live is not None:
            self._live.refresh()

    def _table(self) -> Table:
        """How each agent sees each member."""
        # Without lines and wide gaps whole addresses fit in a terminal of 80 columns.
        table = Table(box=None, padding=(0, 1, 0, 0), title_justify="left", title_style="bold")
        table.title = "\nWho sees whom as what"
        has_urls = self._console.width >= WIDE
        table.add_column("Agent")
        if has_urls:
            table.add_column("HTTP API")
        for member in self._lives:
            table.add_column(Text(printable(member)), min_width=STATUS_WIDTH)
        table.add_column("Leads")
        for observer in self._lives:
            views = self._views.get(observer, {})
            row = [Text(printable(observer), "bold")]
            if has_urls:
                row.append(Text(self._urls.get(observer, "")))
            row += [styled(views.get(member, "-")) for member in self._lives]
            row.append(Text("yes" if observer in self._leaders.values() else ""))
            table.add_row(*row)
        return table
