"""Limits of the model, kept separate so that scenarios can be validated without numpy."""

import os
from importlib.util import find_spec
from pathlib import Path

import yaml

from swimnomad.errors import SwimnomadError, UsageError
from swimnomad.protocol.swim.config import SwimConfig
from swimnomad.protocol.swim.suspicion import confirmations_needed

MEMBERS_MIN, MEMBERS_MAX = 2, 1_000_000
SLOTS_MAX = 32_767
"""Maximum number of slots, for the members whose views differ and for recent user events."""
CELL_BYTES = 56
"""The memory for one member's view of one slot, and for two messages about it in its queues."""
KEY_BYTES = 18
"""The memory for one member's update with one key, and for that update in its queue."""
MEMBER_BYTES = 900
"""The other memory for one member, including its name."""
CONFIRMATIONS_MAX = 40
"""Maximum number of suspicion confirmations, well below the number of distinguishable accusers."""
FEW_CONFIRMATIONS = 10
"""The confirmations up to which one word has enough bits for the accusers of a suspicion."""
TUNINGS_MAX = 128
"""Maximum number of distinct combinations of settings in one run."""
PEERS_MAX = 100
MULTIPLIER_MAX = 1000


class TooManySubjects(SwimnomadError):
    """More members are in flux than the model has slots or memory for."""


def is_compiler_disabled() -> bool:
    """Return whether Numba's own settings ask for the uncompiled loops, without importing Numba.

    The environment overrides the file. Source: Numba 0.68, numba/core/config.py, _EnvReloader.
    """
    if (value := os.environ.get("NUMBA_DISABLE_JIT")) is not None:
        return value not in ("", "0")
    try:
        settings = yaml.safe_load(Path(".numba_config.yaml").read_bytes())
        return any(int(value) for key, value in settings.items() if key.lower() == "disable_jit")
    except OSError, yaml.YAMLError, AttributeError, TypeError, ValueError:
        return False  # Usually there is no file. An invalid one is reported when Numba is imported.


def is_compiled() -> bool:
    """Return whether the model would run compiled, without importing Numba."""
    return not is_compiler_disabled() and find_spec("numba") is not None


def check_settings(config: SwimConfig, members: int, usual: SwimConfig | None = None) -> None:
    """Check that the model can run with these settings, in a pool that has the `usual` ones.

    Raises:
        UsageError: If a setting is out of range.
    """
    config.validate()
    confirmations = "suspicion_confirmations (by default suspicion_mult - 2)"
    has_few = confirmations_needed(usual or config, members) <= FEW_CONFIRMATIONS
    confirmations_max = FEW_CONFIRMATIONS if has_few else CONFIRMATIONS_MAX
    for name, found, most in (
        (confirmations, confirmations_needed(config, members), confirmations_max),
        ("gossip_nodes", config.gossip_nodes, PEERS_MAX),
        ("indirect_checks", config.indirect_checks, PEERS_MAX),
        ("retransmit_mult", config.retransmit_mult, MULTIPLIER_MAX),
        ("awareness_max_multiplier", config.awareness_max_multiplier, MULTIPLIER_MAX),
    ):
        if found > most:
            raise UsageError(f"{name} must be at most {most} in the model, got {found}")
