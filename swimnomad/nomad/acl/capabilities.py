"""ACL policy blocks that grant capabilities: namespaces, host volumes and node pools.

Source: nomad v1.0.4, acl/policy.go, Parse; acl/acl.go, NewACL, findAllMatchingWildcards; for node
pools and `_LATER`, the same files in v1.11.3.
"""

import json
import re
from collections.abc import Iterable, Iterator, Mapping
from fnmatch import fnmatchcase
from typing import NamedTuple

from swimnomad.nomad.api.operations import Right

_READ = (
    "list-jobs",
    "read-job",
    "csi-list-volume",
    "csi-read-volume",
    "read-job-scaling",
    "list-scaling-policies",
    "read-scaling-policy",
)
_WRITE = (
    "scale-job",
    "submit-job",
    "dispatch-job",
    "read-logs",
    "read-fs",
    "alloc-exec",
    "alloc-lifecycle",
    "csi-mount-volume",
    "csi-write-volume",
    "submit-recommendation",
)
_OF_NAMESPACES: Mapping[str, tuple[str, ...]] = {
    "deny": ("deny",),
    "read": _READ,
    "write": _READ + _WRITE,
    "scale": ("list-scaling-policies", "read-scaling-policy", "read-job-scaling", "scale-job"),
}
_OF_VOLUMES: Mapping[str, tuple[str, ...]] = {
    "deny": ("deny",),
    "read": ("mount-readonly",),
    "write": ("mount-readonly", "mount-readwrite"),
    "scale": (),
}
_OF_POOLS: Mapping[str, tuple[str, ...]] = {
    "deny": ("deny",),
    "read": ("read",),
    "write": ("read", "write", "delete"),
}
_OF_LEVELS = {"namespace": _OF_NAMESPACES, "host_volume": _OF_VOLUMES, "node_pool": _OF_POOLS}
_LATER = (
    *("parse-job", "tag-job-version", "gc-allocation", "pause-allocation"),
    *("promote-deployment", "unblock-deployment", "cancel-deployment"),
    *(f"host-volume-{verb}" for verb in ("create", "register", "read", "write", "delete")),
    "delete-service-registration",
)
"""Capabilities added after Nomad 1.0.4 that only cover unimplemented endpoints (status 501).
Other newer capabilities, such as `register-job`, are rejected because the policy would not grant
the access that it declares."""
_KNOWN = {
    "namespace": {
        "deny",
        *_READ,
        *_WRITE,
        *_LATER,
        "alloc-node-exec",
        "csi-register-plugin",
        "sentinel-override",
    },
    "host_volume": {"deny", *_OF_VOLUMES["write"]},
    "node_pool": {"deny", *_OF_POOLS["write"]},
}
_IMPLIED = {
    **dict.fromkeys(("csi-read-volume", "csi-mount-volume", "list-jobs"), ("csi-list-volume",)),
    "read-job": ("read-job-scaling",),
    "submit-job": ("scale-job", "dispatch-job"),
}
"""Alternative capabilities that Nomad's endpoints also accept."""
_NAME = re.compile(r"[a-zA-Z0-9*-]{1,128}")
_POOL_NAME = re.compile(r"[a-zA-Z0-9*_-]{1,128}")


class NamedRule(NamedTuple):
    """One block of a policy, such as `namespace "default" { policy = "read" }`."""

    section: str
    name: str
    level: str
    given: tuple[str, ...]

    @property
    def capabilities(self) -> tuple[str, ...]:
        """The listed capabilities plus those implied by the policy level."""
        return (*self.given, *_OF_LEVELS[self.section].get(self.level, ()))

    @property
    def problem(self) -> str:
        """Nomad's validation error for this block, or an empty string if it is valid."""
        unknown = [one for one in self.given if one not in _KNOWN[self.section]]
        if not (_POOL_NAME if self.section == "node_pool" else _NAME).fullmatch(self.name):
            what = "name"
        elif self.level and self.level not in _OF_LEVELS[self.section]:
            what = "policy"
        elif unknown:
            what = f"capability '{unknown[0]}'"
        else:
            return ""
        title = self.section.replace("_", " ")
        given = "{" + ", ".join(map(json.dumps, self.given)) + "}" if self.given else "(nil)"
        return (
            f"Invalid {title} {what}: &acl.{title.title().replace(' ', '')}Policy{{"
            f"Name:{json.dumps(self.name)}, Policy:{json.dumps(self.level)}, "
            f"Capabilities:[]string{given}}}"
        )


def named_rules(sections: Mapping[str, object], section: str) -> Iterator[NamedRule]:
    """Yield the blocks of a section: `namespace`, `host_volume` or `node_pool`."""
    for names in blocks_of(sections.get(section)):
        for name, found in names.items():
            for body in blocks_of(found):
                given = body.get("capabilities")
                listed = tuple(map(str, given)) if isinstance(given, list) else ()
                yield NamedRule(section, name, str(body.get("policy", "")), listed)


def blocks_of(found: object) -> Iterator[dict[str, object]]:
    """Yield each occurrence of an HCL block, which may be repeated."""
    for each in found if isinstance(found, list) else [found]:
        if isinstance(each, dict):
            yield each


def _granted(name: str, rules: Iterable[NamedRule]) -> set[str]:
    """Return the capabilities for a name, falling back to the closest matching wildcard."""
    by_name: dict[str, set[str]] = {}
    for rule in rules:
        if _NAME.fullmatch(rule.name) and fnmatchcase(name, rule.name):
            by_name.setdefault(rule.name, set()).update(rule.capabilities)
    closest = max(sorted(by_name), key=lambda one: len(one) - one.count("*"), default="")
    found = by_name.get(name, by_name.get(closest, set()))
    return set() if "deny" in found else found


def rights_in_pool(pool: str, rules: Iterable[NamedRule]) -> set[Right]:
    """Return the permissions that `node_pool` rules grant for a pool."""
    return {Right.NODE_POOL_READ} if "read" in _granted(pool, rules) else set()


def rights_in(namespace: str, rules: Iterable[NamedRule]) -> set[Right]:
    """Return the permissions that `namespace` rules grant in a namespace."""
    found = _granted(namespace, rules)
    if not found:
        return set()
    found |= {implied for one in found for implied in _IMPLIED.get(one, ())}
    if found >= {"list-jobs", "read-job"}:
        found |= {"list-scaling-policies", "read-scaling-policy"}
    names = {f"namespace:{capability}" for capability in found}
    return {Right.NAMESPACE, *(right for right in Right if right.value in names)}
