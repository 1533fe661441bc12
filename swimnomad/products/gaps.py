"""What a real product does and the simulator does not, and the verdicts that this can change."""

from typing import Literal, NamedTuple

Area = Literal["gossip", "joins", "leaves", "raft", "ring", "traffic"]
"""A part of a product's behaviour. `scenario/running/unsimulated.py` has the checks of each."""
Trigger = Literal["always", "failure", "second-leave", "backlog"]
"""What must have happened in a run: a member was marked failed, a member was made to leave twice,
or a backlog of updates has lasted. `scenario/running/unsimulated.py` has the conditions."""


class Gap(NamedTuple):
    """Something that is not simulated."""

    area: Area
    text: str
    """A clause that says what it is. In a product's definition, it lacks the subject."""
    trigger: Trigger = "always"
    only_adds_load: bool = False
    """Whether a check that fails in the simulator would also fail on the real product."""


ENDLESS_ELECTIONS = Gap(
    "raft",
    "lets a server that was removed while it ran depose each new leader (hashicorp/raft#524)",
    "failure",
)
"""The bug of the releases of Consul and Nomad that have hashicorp/raft 1.3.9."""
