"""The sentence that says which nodes have missed a user event, and why."""

from collections import Counter
from collections.abc import Mapping

from swimnomad.base.prose import some_names
from swimnomad.scenario.facts.deliveries import Losses, LossReason

_REASONS: Mapping[LossReason, str] = {
    "too-old": "newer events had filled Serf's event buffer of {buffer:,}",
    "restart": "a node was down or restarted",
    "merged": "Serf takes events with the same payload and Lamport time for one",
}


def loss_text(name: str, sent: int, losses: Losses, buffer: int) -> str:
    """Say which nodes have missed how many of the `sent` events with a name, and why."""
    nodes, counts = some_names(list(losses)), [reasons.total() for reasons in losses.values()]
    if sent == 1:
        text = f"event {name} did not reach {nodes}"
    else:
        least, most = min(counts), max(counts)
        amount = f"{least:,}" if least == most else f"{least:,} to {most:,}"
        text = f"{nodes} missed {amount} of {sent:,} {name} events"
    reasons = sum(losses.values(), Counter[LossReason]())
    known = [_REASONS[reason] for reason, _ in reasons.most_common() if reason in _REASONS]
    if not known:
        return text
    because = "because" if len(known) == len(reasons) else "partly because"
    return f"{text}, {because} {' or '.join(known).format(buffer=buffer)}"
