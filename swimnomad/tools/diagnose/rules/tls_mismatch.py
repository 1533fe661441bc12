"""Two nodes do not trust each other's certificates, or only one of them uses TLS.

The node at fault is the one that all those errors have in common.
"""

from collections.abc import Iterator

from swimnomad.products.logs.messages import MessageKind
from swimnomad.tools.diagnose.findings import Alternative, InferredFault
from swimnomad.tools.diagnose.reasoning.case import PoolCase
from swimnomad.tools.diagnose.reasoning.events import last_time
from swimnomad.tools.diagnose.reasoning.explanation import Explanation, Fit
from swimnomad.tools.diagnose.reasoning.rejections import outsiders
from swimnomad.tools.diagnose.reasoning.rule import Rule, SearchStage
from swimnomad.tools.diagnose.reasoning.stated import stating_entries
from swimnomad.tools.diagnose.reasoning.wording import fill_template, node_text, nodes_text


def search(case: PoolCase) -> Iterator[Explanation]:
    """Yield each node whose TLS connections fail."""
    # Errors of the HTTP API concern its clients, not the cluster.
    errors = [line for line in case.stating("tls-mismatch") if line.kind is not MessageKind.OTHER]
    for node, peers, events, is_corroborated in outsiders(case, errors):
        ((entry, _),) = stating_entries(events).most_common(1)
        summary = (
            f"{node_text(case, node)} has no working TLS connection with {nodes_text(case, peers)}."
            f" {entry.meaning.removesuffix('.')}"
        )
        # With one pair, either end may have the wrong settings.
        fit = Fit.LIKELY if len(peers) > 1 else Fit.PLAUSIBLE
        if is_corroborated:
            fit = Fit.CERTAIN
        alternatives = [Alternative("tls-mismatch", (peers[0],))] if len(peers) == 1 else []
        advice = [fill_template(case, _COMPARE, [node]), entry.check]
        fault = InferredFault(((events[0].time, last_time(events)),))
        yield Explanation("tls-mismatch", [node], fit, summary, events, fault, alternatives, advice)


_COMPARE = "On {node} and on a healthy peer, compare {tls}."
RULE = Rule(
    cause="tls-mismatch",
    order=7,
    searches=((SearchStage.MESSAGES, search),),
    advice=(_COMPARE,),
    check="see whether {node} can connect to a third node",
)
