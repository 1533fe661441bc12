"""Parsing and validation of ACL policy rules.

Rules are HCL or JSON. Host volume and quota sections are validated but grant no permissions.

Source: nomad v1.0.4, acl/policy.go.
"""

from collections.abc import Mapping
from contextlib import suppress
from functools import lru_cache

from swimnomad.base.hcl import HclEntry, Items, Leaf, Object, Tree, parse, plain
from swimnomad.errors import ConfigError
from swimnomad.nomad.acl.capabilities import NamedRule, blocks_of, named_rules
from swimnomad.nomad.acl.rights import SECTIONS

LEVELS = ("deny", "read", "write", "scale")
"""Valid policy levels. `scale` is accepted everywhere but only grants permissions on jobs."""
_CHECKED = {"agent": "Agent", "node": "Node", "operator": "Operator", "quota": "Quota"}
_LABELLED = ("namespace", "host_volume", "node_pool")
_KNOWN = (*_CHECKED, *_LABELLED, "plugin")

PARSE_COST = 32
"""The `Services.offload` cost of parsing rules. The longest rules take about a second."""
CACHED_MAX = 512
"""Maximum number of parsed policies to cache."""


def rules_problem(rules: str) -> str:
    """Return the validation error for `rules`, or an empty string if they are valid.

    Errors about a policy level or a capability use Nomad's wording.
    """
    with suppress(ConfigError, RecursionError):  # Reported below.
        if rules and any(
            one.get("capabilities") for one in blocks_of(_read(rules).get("operator"))
        ):
            return 'swimnomad does not support "capabilities" in the operator block: use "policy"'
    if (problem := _why_unreadable(rules)) or not rules:
        return problem
    sections = _read(rules)
    for level in _levels(sections.get("plugin")):
        if level not in ("deny", "read", "list"):
            return f'Invalid plugin policy: &acl.PluginPolicy{{Policy:"{level}"}}'
    problems = (rule.problem for key in _LABELLED for rule in named_rules(sections, key))
    return next(filter(None, problems), "")


def _why_unreadable(rules: str) -> str:
    """Validate less strictly than `rules_problem`, to accept policies stored by version 0.1.0."""
    if not rules:
        return ""
    try:
        sections = _read(rules)
    except (ConfigError, RecursionError) as error:
        return f"Failed to parse ACL Policy: {error}"
    if not any(name in sections for name in _KNOWN):  # A typo would silently grant nothing.
        return f"Invalid policy: {rules}"
    for key, name in _CHECKED.items():
        for level in _levels(sections.get(key)):
            if level not in LEVELS:
                return f'Invalid {key} policy: &acl.{name}Policy{{Policy:"{level}"}}'
    return ""


@lru_cache(CACHED_MAX)
def levels_of(rules: str) -> Mapping[str, str]:
    """Return the policy level of each section in `SECTIONS`.

    A stored policy that no longer parses grants nothing.
    """
    sections = sections_of(rules)
    # HCL allows a section to be repeated. The last one wins.
    return {key: levels[-1] for key in SECTIONS if (levels := _levels(sections.get(key)))}


@lru_cache(CACHED_MAX)
def namespace_rules(rules: str) -> tuple[NamedRule, ...]:
    """Return the `namespace` blocks of a policy."""
    return tuple(named_rules(sections_of(rules), "namespace"))


@lru_cache(CACHED_MAX)
def pool_rules(rules: str) -> tuple[NamedRule, ...]:
    """Return the `node_pool` blocks of a policy."""
    return tuple(named_rules(sections_of(rules), "node_pool"))


def sections_of(rules: str) -> Mapping[str, object]:
    """Parse `rules` into sections; return an empty mapping if they are invalid."""
    return {} if _why_unreadable(rules) or not rules else _read(rules)


def _read(rules: str) -> dict[str, object]:
    sections = plain(_lowered(parse(rules)))
    assert isinstance(sections, dict)
    return sections


def _lowered(tree: Tree, section: str | None = None) -> Tree:
    """Lowercase all keys, so that `Agent { Policy = "deny" }` also denies access.

    The names of namespaces, volumes and node pools keep their case.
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
    """Return the policy level of each occurrence of a section."""
    levels = []
    for section in found if isinstance(found, list) else [found]:
        if section is not None:
            level = section.get("policy", "") if isinstance(section, dict) else ""
            levels.append(str(level))
    return levels
