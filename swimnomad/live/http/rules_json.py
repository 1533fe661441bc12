"""Renders the rules of an ACL policy as its `RulesJSON` field.

Shorthand policy levels for namespaces and volumes are shown with the capabilities they expand to.

Source: nomad v1.0.4, acl/policy.go.
"""

from __future__ import annotations

from collections.abc import Mapping

from swimnomad.nomad.acl.capabilities import blocks_of, named_rules
from swimnomad.nomad.acl.policies import sections_of

Json = dict[str, object]


def rules_json(rules: str) -> Json:
    """Return a policy's rules by section, with null for missing sections."""
    sections = sections_of(rules)
    shown: Json = {"Raw": rules}
    for key in ("agent", "node", "operator", "plugin", "quota"):
        levels = list(blocks_of(sections.get(key)))
        level = levels[-1].get("policy", "") if levels else None
        shown[key.capitalize()] = None if level is None else {"Policy": level}
    for key, name in (("namespace", "Namespaces"), ("host_volume", "HostVolumes")):
        shown[name] = _blocks(sections, key) or None
    if pools := _blocks(sections, "node_pool"):  # Nomad 1.0.4 has no such field.
        shown["NodePools"] = pools
    return shown


def _blocks(sections: Mapping[str, object], section: str) -> list[Json]:
    return [
        {"Name": rule.name, "Policy": rule.level, "Capabilities": [*rule.capabilities] or None}
        for rule in named_rules(sections, section)
    ]
