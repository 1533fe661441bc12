"""What the model can hold. Scenario files are checked against this without loading numpy."""

from __future__ import annotations

from swimnomad.errors import SwimnomadError, UsageError
from swimnomad.protocol.swim.config import SwimConfig
from swimnomad.protocol.swim.suspicion import confirmations_needed

MEMBERS_MIN, MEMBERS_MAX = 2, 1_000_000
CELLS_MAX = 32_000_000
"""Views that are stored, at about 40 bytes each. Memory is taken only for those in use."""
CONFIRMATIONS_MAX = 40
"""Well below the number of accusers that a suspicion can tell apart."""
PEERS_MAX = 100
MULTIPLIER_MAX = 1000


class TooManySubjects(SwimnomadError):
    """More members are suspected or dead at one time than the model can follow."""


def subjects_max(members: int) -> int:
    """How many members may be suspected or dead at one time in a cluster of this size."""
    return min(CELLS_MAX // members, members)


def check_settings(config: SwimConfig, members: int) -> None:
    """Check that the model can run with these settings.

    Raises:
        UsageError: Naming the setting, what was found and what is allowed.
    """
    config.validate()
    confirmations = "suspicion_confirmations (by default suspicion_mult - 2)"
    for name, found, most in (
        (confirmations, confirmations_needed(config, members), CONFIRMATIONS_MAX),
        ("gossip_nodes", config.gossip_nodes, PEERS_MAX),
        ("indirect_checks", config.indirect_checks, PEERS_MAX),
        ("retransmit_mult", config.retransmit_mult, MULTIPLIER_MAX),
        ("awareness_max_multiplier", config.awareness_max_multiplier, MULTIPLIER_MAX),
    ):
        if found > most:
            raise UsageError(f"{name} is {found}; the model allows at most {most}")
