"""The writer's own host refuses to send, or has no address or socket for the process.

The peers that it then fails to reach are healthy.
"""

from collections.abc import Iterator
from dataclasses import replace

from swimnomad.tools.diagnose.reasoning.case import PoolCase
from swimnomad.tools.diagnose.reasoning.events import bursts, by_writer, last_time
from swimnomad.tools.diagnose.reasoning.explanation import Explanation, Fit
from swimnomad.tools.diagnose.reasoning.rule import Rule, SearchStage
from swimnomad.tools.diagnose.reasoning.stated import explain_stated
from swimnomad.tools.diagnose.reasoning.symptoms import events_of


def search(case: PoolCase) -> Iterator[Explanation]:
    """Yield the nodes whose hosts report an error, with the symptoms that this led to."""
    headline = "There is a network error on {node}"
    for explanation in explain_stated(case, "local-network-error", headline):
        # If sending fails for only one peer, its address is wrong or a firewall rule blocks it.
        peers = {case.peer_of(event) for event in explanation.events}
        if len(peers) == 1 and all(peers):
            if not case.open_periods():  # One unreachable voter does not prevent an election.
                summary = f"{explanation.summary}. It concerns only {peers.pop()}"
                yield replace(explanation, fit=Fit.PLAUSIBLE, summary=summary)
            continue
        events = list(explanation.events)
        for writer, errors in by_writer(explanation.events).items():
            for burst in bursts(errors, case.gap):
                start, end = burst[0].time - case.slack, last_time(burst) + case.gap
                events += events_of(case.explain_writer(writer, start, end))
        yield replace(explanation, events=events)


RULE = Rule(
    cause="local-network-error",
    order=5,
    searches=((SearchStage.MESSAGES, search),),
    advice=("Look at the firewall, routes and kernel log of {node}, and at {advertise}.",),
    check="run `ip address`, `ip route get PEER` and `dmesg` on {node}",
)
