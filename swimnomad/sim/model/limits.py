"""Limits of the model, kept separate so that scenarios can be validated without numpy."""

from __future__ import annotations

from swimnomad.errors import SwimnomadError, UsageError
from swimnomad.protocol.swim.config import SwimConfig
from swimnomad.protocol.swim.suspicion import confirmations_needed

MEMBERS_MIN, MEMBERS_MAX = 2, 1_000_000
CELLS_MAX = 32_000_000
"""Maximum number of stored views. Each takes about 40 bytes, allocated only when used."""
CONFIRMATIONS_MAX = 40
"""Maximum number of suspicion confirmations, well below the number of distinguishable accusers."""
PEERS_MAX = 100
MULTIPLIER_MAX = 1000


class TooManySubjects(SwimnomadError):
    """The number of suspect or dead members exceeds the model's capacity."""


def subjects_max(members: int) -> int:
    """Return how many members can be suspect or dead at once in a cluster of this size."""
    return min(CELLS_MAX // members, members)


def check_settings(config: SwimConfig, members: int) -> None:
    """Check that the model can run with these settings.

    Raises:
        UsageError: If a setting is out of range.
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
            raise UsageError(f"{name} must be at most {most} in the model, got {found}")
