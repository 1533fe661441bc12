"""Something that is not a member connects to the gossip or RPC port: a scraper or a health check.

It sends an HTTP request, or closes the connection without sending anything.
"""

from collections.abc import Iterator

from swimnomad.base.prose import abbreviated
from swimnomad.products.logs.messages import MessageKind, host_of
from swimnomad.tools.diagnose.reasoning.case import PoolCase
from swimnomad.tools.diagnose.reasoning.events import by_writer, grouped, has_id
from swimnomad.tools.diagnose.reasoning.explanation import Explanation, Fit
from swimnomad.tools.diagnose.reasoning.rule import Rule, SearchStage
from swimnomad.tools.diagnose.reasoning.symptoms import SEVERAL
from swimnomad.tools.diagnose.reasoning.wording import nodes_text


def search(case: PoolCase) -> Iterator[Explanation]:
    """Yield one explanation for all such clients."""
    requests = case.stating("stray-client")
    errors = case.open(MessageKind.RECEIVE_FAILED, MessageKind.RPC_REJECTED, MessageKind.WRONG_KEY)
    speaks_http = {host_of(event.address) for event in requests}
    events = list(requests)
    for host, lines in grouped(errors, lambda event: host_of(event.address)).items():
        is_stranger = bool(host) and not case.logs.names_at(host)
        is_silent = all(has_id(line, "closed") for line in lines)
        # With encryption on, any request looks like a member without a key.
        if is_stranger and host in speaks_http:
            events += [line for line in lines if not line.cause and has_id(line, "not-encrypted")]
        # Unless the members are known, the connections may be those of a failing peer.
        elif is_stranger and case.knows_members and is_silent and len(lines) >= SEVERAL:
            events += lines
    if not events:
        return
    hosts = list(dict.fromkeys(filter(None, (host_of(event.address) for event in events))))
    writers = nodes_text(case, list(by_writer(events)))
    sent = "sent HTTP requests" if requests else "opened connections and sent nothing"
    summary = (
        f"{abbreviated(hosts or ['A client'])} {sent} to the gossip or RPC port of {writers}, as a"
        " scraper or health check does; this is harmless"
    )
    fit = Fit.CERTAIN if requests else Fit.LIKELY
    yield Explanation("stray-client", hosts, fit, summary, events)


RULE = Rule(
    cause="stray-client",
    order=0,
    searches=((SearchStage.MESSAGES, search),),
    advice=(
        "Point the client at the HTTP port. Kubernetes service discovery scrapes every port of a"
        " pod, unless an annotation or a relabel rule selects one.",
    ),
    check="find out what runs at {node}",
    is_harmless=True,
)
