"""Diffs between two versions of a job, in Nomad's format.

Nomad has separate logic for each block type. This module uses one rule: scalars and the entries of
`Meta` and `Env` are fields, and each nested block is an object. Unchanged items are omitted.

Source: nomad v1.0.4, nomad/structs/diff.go.
"""

from collections.abc import Iterator
from itertools import zip_longest
from typing import Any, Final

from swimnomad.nomad.api.fields import Json, to_json
from swimnomad.nomad.api.job_records import NomadJob

NONE: Final = "None"
ADDED: Final = "Added"
DELETED: Final = "Deleted"
EDITED: Final = "Edited"

_LEFT_OUT: Final = frozenset(
    [
        *("ID", "Status", "StatusDescription", "Version", "Stable", "SubmitTime", "NomadTokenID"),
        *("CreateIndex", "ModifyIndex", "JobModifyIndex", "Update", "TaskGroups"),
    ]
)
"""Top-level job fields omitted from diffs: those set by servers or shown per task group."""
_MAPS: Final = ("Meta", "Env")
_SINGULAR: Final = {
    "Constraints": "Constraint",
    "Affinities": "Affinity",
    "Spreads": "Spread",
    "Networks": "Network",
    "Services": "Service",
    "Templates": "Template",
    "Artifacts": "Artifact",
}


def job_diff(old: NomadJob | None, new: NomadJob) -> Json:
    """Return the diff between two versions of a job. `old` is None for a new job."""
    before, after = {} if old is None else to_json(old), to_json(new)
    groups = [
        _group_diff(name, *pair)
        for name, pair in _by_name(before.get("TaskGroups"), after["TaskGroups"])
    ]
    own = [{key: one[key] for key in one.keys() - _LEFT_OUT} for one in (before, after)]
    return {"ID": new.id, **_diff(*own), **_with_parts(own, "TaskGroups", groups)}


def _group_diff(name: str, old: Json, new: Json) -> Json:
    tasks = [
        {"Name": task, **_diff(*(_without(one, "Name") for one in pair)), "Annotations": None}
        for task, pair in _by_name(old.get("Tasks"), new.get("Tasks"))
    ]
    own = [_without(one, "Name", "Tasks") for one in (old, new)]
    return {"Name": name, **_diff(*own), **_with_parts(own, "Tasks", tasks), "Updates": None}


def _with_parts(own: list[Json], key: str, parts: list[Json]) -> Json:
    """Attach child diffs to a block, and mark it as edited if any of them changed."""
    is_edited = all(own) and any(part["Type"] != NONE for part in parts)
    return {key: parts or None} | ({"Type": EDITED} if is_edited else {})


def _by_name(old: Any, new: Any) -> list[tuple[str, tuple[Json, Json]]]:  # noqa: ANN401 - JSON
    before, after = ({one["Name"]: one for one in some or ()} for some in (old, new))
    return [(name, (before.get(name, {}), after.get(name, {}))) for name in sorted(before | after)]


def _without(block: Json, *keys: str) -> Json:
    return {key: value for key, value in block.items() if key not in keys}


def _diff(old: Json, new: Json) -> Json:
    """Return the diff type, fields and objects of one block. An empty block counts as absent."""
    before, after = dict(_fields(old)), dict(_fields(new))
    fields = [
        _field_diff(name, before.get(name, ""), after.get(name, ""))
        for name in sorted(before | after)
        if before.get(name, "") != after.get(name, "")
    ]
    objects = [
        one for key in sorted(old | new) for one in _object_diffs(key, old.get(key), new.get(key))
    ]
    kind = _type_of(old, new) if fields or objects else NONE
    return {"Type": kind, "Fields": fields or None, "Objects": objects or None}


def _fields(block: Json) -> Iterator[tuple[str, str]]:
    for key, value in block.items():
        if key in _MAPS and isinstance(value, dict):
            yield from ((f"{key}[{name}]", _text(one)) for name, one in value.items())
        elif not isinstance(value, dict | list | tuple):
            yield key, _text(value)


def _object_diffs(key: str, old: object, new: object) -> Iterator[Json]:
    if key in _MAPS or old == new:
        return
    before, after = _items(old), _items(new)
    if not all(isinstance(one, dict) for one in (*before, *after)):
        # A list of scalars, such as datacenters: emit one field per added or removed value.
        texts_before, texts_after = set(map(_text, before)), set(map(_text, after))
        fields = [_field_diff(key, "", one) for one in sorted(texts_after - texts_before)]
        fields += [_field_diff(key, one, "") for one in sorted(texts_before - texts_after)]
        kind = _type_of(before, after)
        yield {"Name": key, "Type": kind, "Fields": fields or None, "Objects": None}
        return
    # Blocks in a list have no names, so pair removed blocks with added ones in order.
    gone, come = _only_in(before, after), _only_in(after, before)
    for pair in zip_longest(gone, come, fillvalue=Json()):
        if (found := _diff(*pair))["Type"] != NONE:
            yield {"Name": _SINGULAR.get(key, key), **found}


def _only_in(blocks: list[Json], others: list[Json]) -> list[Json]:
    known = set(map(repr, others))
    return [one for one in blocks if repr(one) not in known]


def _items(value: object) -> list[Any]:
    if isinstance(value, list | tuple):
        return list(value)
    return [value] if isinstance(value, dict) else []


def _field_diff(name: str, old: str, new: str) -> Json:
    return {"Name": name, "Type": _type_of(old, new), "Old": old, "New": new, "Annotations": None}


def _type_of(old: object, new: object) -> str:
    return EDITED if old and new else ADDED if new else DELETED


def _text(value: object) -> str:
    if isinstance(value, bool):
        return "true" if value else "false"
    return "" if value is None else str(value)
