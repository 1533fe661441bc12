"""The rules of an ACL policy: what they may look like, and what they say.

Rules are HCL or JSON. Sections about host volumes and quotas are checked, and allow nothing here.

Source: nomad v1.0.4, acl/policy.go.
"""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress
from functools import lru_cache

from swimnomad.errors import ConfigError
from swimnomad.nomad.acl.capabilities import NamedRule, blocks_of, named_rules
from swimnomad.nomad.acl.rights import SECTIONS
from swimnomad.nomad.config.hcl import HclEntry, Items, Leaf, Object, Tree, parse, plain

LEVELS = ("deny", "read", "write", "scale")
"""`scale` is about jobs; elsewhere it is taken and allows nothing."""
_CHECKED = {"agent": "Agent", "node": "Node", "operator": "Operator", "quota": "Quota"}
_LABELLED = ("namespace", "host_volume", "node_pool")
_KNOWN = (*_CHECKED, *_LABELLED, "plugin")

PARSE_COST = 32
"""The `cost` of rules for `Services.offload`: parsing the longest takes about a second."""
CACHED_MAX = 512
"""Policies whose rules are remembered as they were read."""


def rules_flaw(rules: str) -> str:
    """Why rules are refused, in Nomad's words where the mistake is in a level or a capability."""
    with suppress(ConfigError, RecursionError):  # Reported below.
        if rules and any(
            one.get("capabilities") for one in blocks_of(_read(rules).get("operator"))
        ):
            return 'swimnomad does not support "capabilities" in the operator block: use "policy"'
    if (flaw := _why_unreadable(rules)) or not rules:
        return flaw
    sections = _read(rules)
    for level in _levels(sections.get("plugin")):
        if level not in ("deny", "read", "list"):
            return f'Invalid plugin policy: &acl.PluginPolicy{{Policy:"{level}"}}'
    flaws = (rule.flaw for key in _LABELLED for rule in named_rules(sections, key))
    return next(filter(None, flaws), "")


def _why_unreadable(rules: str) -> str:
    """Fewer checks than `rules_flaw`: version 0.1.0 stored policies that pass only these."""
    if not rules:
        return ""
    try:
        sections = _read(rules)
    except (ConfigError, RecursionError) as error:
        return f"Failed to parse ACL Policy: {error}"
    if not any(name in sections for name in _KNOWN):  # a typing error would allow nothing
        return f"Invalid policy: {rules}"
    for key, name in _CHECKED.items():
        for level in _levels(sections.get(key)):
            if level not in LEVELS:
                return f'Invalid {key} policy: &acl.{name}Policy{{Policy:"{level}"}}'
    return ""


@lru_cache(CACHED_MAX)
def levels_of(rules: str) -> Mapping[str, str]:
    """The level of each section that rights of agents come from.

    A policy that cannot be read, though it could when it was written, allows nothing.
    """
    sections = sections_of(rules)
    # A section that comes twice is a mistake that HCL lets pass: the last one holds.
    return {key: levels[-1] for key in SECTIONS if (levels := _levels(sections.get(key)))}


@lru_cache(CACHED_MAX)
def namespace_rules(rules: str) -> tuple[NamedRule, ...]:
    """What a policy says about namespaces."""
    return tuple(named_rules(sections_of(rules), "namespace"))


@lru_cache(CACHED_MAX)
def pool_rules(rules: str) -> tuple[NamedRule, ...]:
    """Return the `node_pool` blocks of a policy."""
    return tuple(named_rules(sections_of(rules), "node_pool"))


def sections_of(rules: str) -> Mapping[str, object]:
    """What stands in rules, by section; nothing if they cannot be read."""
    return {} if _why_unreadable(rules) or not rules else _read(rules)


def _read(rules: str) -> dict[str, object]:
    sections = plain(_lowered(parse(rules)))
    assert isinstance(sections, dict)
    return sections


def _lowered(tree: Tree, section: str | None = None) -> Tree:
    """The tree with small letters in all keys, since `Agent { Policy = "deny" }` denies, too.

    Only the names of namespaces, volumes and node pools stay as they are.
    """
    match tree:
        case Object(line, entries):
            small = []
            for entry in entries:
                key = entry.key if section in _LABELLED else entry.key.lower()
                value = _lowered(entry.value, key if section is None else "")
                small.append(HclEntry(entry.line, key, value))
            return Object(line, tuple(small))
        case Items(line, items):
            return Items(line, tuple(_lowered(item, section) for item in items))
        case Leaf():
            return tree


def _levels(found: object) -> list[str]:
    """The levels in a section, which may come more than once."""
    levels = []
    for section in found if isinstance(found, list) else [found]:
        if section is not None:
            level = section.get("policy", "") if isinstance(section, dict) else ""
            levels.append(str(level))
    return levels
