"""The versions of a product, and what was different in earlier ones."""

from __future__ import annotations

import re
from collections.abc import Mapping

import msgspec

from swimnomad.base.names import Value

VERSION = r"v?(\d{1,4}\.\d{1,4}(?:\.\d{1,4})?)"
"""A version such as `1.20` or `v1.7.3`. The group has it without the prefix."""


class Earlier(Value, frozen=True, kw_only=True):
    """The behaviour of the versions `before` a release."""

    before: str
    agent_defaults: Mapping[str, object] = msgspec.field(default_factory=dict)
    transfers_leadership: bool = True
    """False if these versions never transfer leadership on a graceful leave."""


def version_in(text: str) -> str:
    """Return the first version in a text, or an empty string."""
    found = re.search(VERSION, text)
    return found[1] if found else ""


def is_before(version: str, release: str) -> bool:
    """Return whether a version precedes a release. An empty version is the current one."""
    return bool(version) and _numbers(version) < _numbers(release)


def _numbers(version: str) -> list[int]:
    return [int(part) for part in version_in(version).split(".") if part]
