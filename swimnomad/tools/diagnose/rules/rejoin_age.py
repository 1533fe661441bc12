"""A Consul server refuses to start, because it has been offline for too long."""

from collections.abc import Iterator

from swimnomad.tools.diagnose.reasoning.case import PoolCase
from swimnomad.tools.diagnose.reasoning.explanation import Explanation
from swimnomad.tools.diagnose.reasoning.rule import Rule, SearchStage
from swimnomad.tools.diagnose.reasoning.stated import explain_stated


def search(case: PoolCase) -> Iterator[Explanation]:
    """Yield the servers that log the refusal."""
    return explain_stated(case, "rejoin-age", "The agent on {node} refuses to start")


RULE = Rule(
    cause="rejoin-age",
    order=5,
    searches=((SearchStage.MESSAGES, search),),
    advice=("Raise `server_rejoin_age_max` on {node}, and keep the data directory.",),
    check="read the end of the log of {node}",
)
