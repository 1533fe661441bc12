"""Every check by its word; a new one is a class in one of these files. See `model.CheckKind`."""

from __future__ import annotations

from swimnomad.scenario.expect import failures, nodes, servers, views
from swimnomad.scenario.runtime.kinds import CheckKind, by_word

CHECKS = by_word(CheckKind, views, failures, nodes, servers)
CONDITIONS = [word for word, kind in CHECKS.items() if kind.KIND in ("state", "news")]
"""Checks that a step can wait for."""
