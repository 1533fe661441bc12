"""User events or queries were sent faster than gossip could spread them.

Serf gossips the newest message first, and discards one that is older than its buffer reaches back.
The node that logs this may already have had a copy, so the lines do not show who missed what.
"""

import re
from collections.abc import Iterator, Sequence

from swimnomad.base.prose import natural_order, plural
from swimnomad.products.logs.messages import MessageKind
from swimnomad.tools.diagnose.findings import InferredFault
from swimnomad.tools.diagnose.model import LogEvent
from swimnomad.tools.diagnose.reasoning.case import PoolCase
from swimnomad.tools.diagnose.reasoning.events import by_writer, has_id, last_time
from swimnomad.tools.diagnose.reasoning.explanation import Explanation, Fit
from swimnomad.tools.diagnose.reasoning.rule import Rule, SearchStage
from swimnomad.tools.diagnose.reasoning.symptoms import PLENTY
from swimnomad.tools.diagnose.reasoning.wording import nodes_text

_LAMPORT_TIME = re.compile(r" from time (\d+) \(current")
_NOUNS = {"event": "user events", "query": "queries"}
"""The plural for each kind of message, by the word in the IDs of its catalog entries."""


def search(case: PoolCase) -> Iterator[Explanation]:
    """Yield the losses of user events and of queries. A few late copies prove no loss."""
    for word, noun in _NOUNS.items():
        late = [line for line in case.open(MessageKind.OTHER) if has_id(line, f"old-{word}")]
        if len(_lamport_times(late)) < PLENTY:
            continue
        ids = f"{word}-queue-long", f"{word}-queue-overflow"
        backlog = [line for line in case.open(MessageKind.QUEUE_FULL) if has_id(line, *ids)]
        copies = plural(sum(line.count for line in late), "copy", "copies")
        writers = nodes_text(case, sorted(by_writer(late), key=natural_order))
        summary = (
            f"{noun.capitalize()} were lost: {writers} discarded {copies} that arrived after newer"
            f" {noun} had filled Serf's buffer. A node that had no earlier copy will never get one"
        )
        # Without a backlog, the copies may be duplicates from a node that was cut off.
        fit = Fit.CERTAIN if backlog else Fit.LIKELY
        fault = InferredFault(((late[0].time, last_time(late)),))
        yield Explanation("lost-events", (), fit, summary, [*late, *backlog], fault)


def _lamport_times(lines: Sequence[LogEvent]) -> set[str]:
    """Return the distinct Lamport times of the discarded messages."""
    return {found[1] for line in lines if (found := _LAMPORT_TIME.search(line.text))}


RULE = Rule(
    cause="lost-events",
    order=4,
    searches=((SearchStage.MESSAGES, search),),
    advice=(
        "Send fewer or smaller events and queries, so that each has spread before the buffer (512"
        " by default) is full of newer ones.",
        "Gossip does not guarantee delivery. Send again what the nodes must not miss, or keep it in"
        " a store that they read.",
    ),
    check="compare the events that each node has handled with those that were sent",
)
