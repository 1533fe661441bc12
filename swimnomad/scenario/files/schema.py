"""The JSON Schema of scenario files, for completion and validation in editors.

It is generated from the same annotations as the parser, and describes single values only. Rules
that involve several values are in `validate.py`. `reference.py` writes the schema to `docs/`.
"""

import inspect
import json
import types
import typing
from collections.abc import Mapping
from typing import Annotated, Any, Literal

import msgspec

from swimnomad.base.faults import Bandwidth
from swimnomad.base.latency import Latency
from swimnomad.base.values import Value
from swimnomad.products.catalog import BUILT_IN, BY_NAME, PRODUCTS
from swimnomad.products.program import Program
from swimnomad.scenario.expect import CHECKS, conditions
from swimnomad.scenario.files.link_values import LATENCIES, QUANTILES, TRACES
from swimnomad.scenario.files.validate_form import accepts_true
from swimnomad.scenario.spec.cluster import cluster_fields
from swimnomad.scenario.spec.initial_conditions import Adaptation
from swimnomad.scenario.spec.network import NetworkSpec
from swimnomad.scenario.spec.problem import fields_of
from swimnomad.scenario.spec.settings import SETTING_KINDS
from swimnomad.scenario.spec.units import BYTES_PATTERN, DURATION_PATTERN, NUMBER_PATTERN
from swimnomad.scenario.steps import STEPS
from swimnomad.scenario.steps.base.check import CheckKind, Condition
from swimnomad.scenario.steps.base.step import StepKind, TimedStep
from swimnomad.scenario.steps.links import PartitionStep

DIALECT = "https://json-schema.org/draft/2020-12/schema"
Json = dict[str, Any]
Word = type[StepKind] | type[CheckKind]

_DURATION = rf"^\s*({DURATION_PATTERN}|0)\s*$"
DEFINITIONS: Mapping[str, Json] = {
    "duration": {
        "description": "a duration: 200ms, 5s, 5min, 1m30s",
        "oneOf": [{"type": "string", "pattern": _DURATION}, {"const": 0}],
    },
    "period": {
        "description": "a duration that may exceed a week, such as 30d",
        "oneOf": [{"type": "string", "pattern": _DURATION}, {"const": 0}],
    },
    "signed": {
        "description": "a duration that may be negative, such as -5s",
        "oneOf": [{"type": "string", "pattern": rf"^\s*-?{_DURATION[1:]}"}, {"const": 0}],
    },
    "share": {
        "description": "a percentage or fraction: 5% or 0.05",
        "oneOf": [
            {"type": "string", "pattern": rf"^\s*{NUMBER_PATTERN}\s*%?\s*$"},
            {"type": "number", "minimum": 0, "maximum": 1},
        ],
    },
    "number": {"type": "number", "minimum": 0},
    "bytes": {
        "description": "bytes, or bytes per second: 1500B, 64kB, 1MiB, 10Mbit",
        "type": "string",
        "pattern": rf"^\s*{BYTES_PATTERN}\s*$",
    },
}
_NOTHING: Json = {"type": "null"}
_FILE: Json = {"description": "a file name, relative to this file", "type": "string"}
_OWN: Json = {"description": "with `modules`, also their steps and checks", "type": "array"}


def scenario_schema() -> Json:
    """Return the complete schema."""
    definitions = {name: dict(value) for name, value in DEFINITIONS.items()}
    definitions["latency"] = _latency()
    definitions["bandwidth"] = _bandwidth()
    definitions["product"] = {"enum": list(BY_NAME)}
    definitions["policy"] = {
        "description": "memberlist, or a policy from `modules`; with parameters, {name: NAME, …}",
        "type": ["string", "object"],
    }
    definitions["settings"] = _settings()
    definitions["after"] = _after()
    definitions["step"] = _words(STEPS, _step_keys())
    definitions["expectation"] = _words(CHECKS, _expectation_keys())
    cluster = _mapping({key: _kind(field.type) for key, field in cluster_fields().items()}, [])
    cluster["properties"]["config"] = _FILE
    cluster["properties"]["nodes"]["anyOf"][0]["minimum"] = 1
    kind = cluster["properties"]["kind"]
    kind["properties"] = dict.fromkeys(BUILT_IN, kind["additionalProperties"])
    name = {"description": f"{', '.join(BUILT_IN)}, a key of programs, or a file", "type": "string"}
    definitions["program"] = {"anyOf": [_struct(Program), name]}
    lists = {
        key: {"anyOf": [{"type": "array", "items": _ref(entry)}, _ref(entry), _NOTHING]}
        for key, entry in (("steps", "step"), ("expect", "expectation"))
    }
    return {
        "$schema": DIALECT,
        "title": "swimnomad scenario",
        "description": "A cluster, faults to inject and checks; see docs/reference/scenarios.md.",
        **_mapping(
            {
                "name": _kind(str),
                "description": _kind(str),
                "modules": _kind(tuple[str, ...]),
                "figures": _kind(tuple[str, ...]),
                "cluster": {"anyOf": [cluster, _NOTHING]},
                "network": {"anyOf": [_struct(NetworkSpec), _FILE, _NOTHING]},
                "duration": _ref("duration"),
                "skip-idle": _kind(bool),
                "exact-timing": _kind(bool),
                "settle": _ref("duration"),
                "drill": _kind(bool),
                "adapt": {"anyOf": [_struct(Adaptation), _NOTHING]},
                **{key: {"anyOf": [*kind["anyOf"], _OWN]} for key, kind in lists.items()},
            },
        ),
        "anyOf": [{"properties": lists}, {"required": ["modules"]}],
        "$defs": definitions,
    }


def _settings() -> Json:
    """Return the schema of `cluster.overrides`, with the products' own names of the settings."""
    properties = {name: _kind(kind) for name, kind in SETTING_KINDS.items()}
    for product in PRODUCTS:
        for own, name in product.synonyms.items():
            properties.setdefault(own, {**properties[name], "description": f"alias of {name}"})
    return _mapping(properties)


def _after() -> Json:
    """Return the schema of a duration or a condition to wait for."""
    condition = {word: _arguments(CHECKS[word]) for word in conditions()}
    return {
        "oneOf": [
            _ref("duration"),
            {"enum": [word for word in conditions() if not _required(CHECKS[word])]},
            {**_mapping(condition), "minProperties": 1, "maxProperties": 1},
        ]
    }


def _step_keys() -> Json:
    return {
        "at": _ref("duration"),
        "after": _ref("after"),
        "timeout": _ref("duration"),
        "id": _kind(str),
        "background": _kind(bool),
    }


def _expectation_keys() -> Json:
    return {
        "at": {"oneOf": [_ref("duration"), {"const": "end"}]},
        "within": {"oneOf": [_ref("duration"), {"const": "bound"}]},
        "of": _kind(str),
        "always": {"type": "boolean"},
        "tolerate": _ref("duration"),
    }


def _words(known: Mapping[str, Any], others: Json) -> Json:
    """Return the schema of an entry with exactly one step or check, plus the keys in `others`.

    A step or check without required arguments may also be written as a bare name.
    """
    properties = {word: _arguments(one) for word, one in known.items()}
    entry = {
        **_mapping({**others, **properties}),
        "oneOf": [{"required": [word]} for word in known],
    }
    return {"anyOf": [entry, {"enum": [word for word, one in known.items() if not _required(one)]}]}


def _one_or_more(name: str) -> Json:
    """Return the schema of a list of entries, or of a single entry."""
    return {"anyOf": [{"type": "array", "items": _ref(name), "minItems": 1}, _ref(name)]}


def _required(word: Word) -> set[str]:
    """Return the names of the required arguments."""
    return {field.encode_name for field in msgspec.structs.fields(word) if field.required}


def _arguments(word: Word) -> Json:
    """Return the schema of a step's or check's arguments, including the short and empty forms."""
    form = _struct(word)
    for name, (least, most) in getattr(word, "RANGES", {}).items():
        form["properties"][name] |= {"minimum": least, "maximum": most}
    forms = [form]
    if word.SHORT and _required(word) <= {word.SHORT}:
        forms.append(form["properties"][word.SHORT])
    if word is PartitionStep:
        forms.append(form["properties"]["groups"])
    if not _required(word):
        forms.append(_NOTHING)
    schema: Json = {"description": first_line(word), "anyOf": forms}
    if accepts_true(word):
        forms.append({"const": True})
        schema["not"] = {"const": False}  # A short form that is text would allow it.
    return schema


def _struct(kind: type[msgspec.Struct]) -> Json:
    hints = typing.get_type_hints(kind, include_extras=True)
    fields = fields_of(kind)
    properties = {key: _kind(hints[field.name]) for key, field in fields.items()}
    return _mapping(properties, [key for key, field in fields.items() if field.required])


def _kind(kind: Any) -> Json:  # noqa: ANN401 - any type of the model
    origin, arguments = typing.get_origin(kind), typing.get_args(kind)
    if origin is Annotated:
        return _annotated(arguments[1])
    if Condition in arguments:
        return _ref("after")
    if origin in (typing.Union, types.UnionType):
        options = [one for one in arguments if one is not type(None)]
        return {"anyOf": [*map(_kind, options), _NOTHING]}
    if origin is Literal:
        # YAML reads digits as a number.
        return {"enum": [*arguments, *(int(one) for one in arguments if one.isdecimal())]}
    if origin is tuple and arguments[0] is TimedStep:
        return _one_or_more("step")
    if origin is tuple:
        one = _kind(arguments[0])
        return {"anyOf": [one, {"type": "array", "items": one}]}
    if origin is dict:
        return {"type": "object", "additionalProperties": _kind(arguments[1])}
    if kind is Program:
        return _ref("program")
    if kind is Latency:
        return _ref("latency")
    if kind is Bandwidth:
        return _ref("bandwidth")
    if isinstance(kind, type) and issubclass(kind, Value):
        return _struct(kind)
    return dict(_SCALARS[kind])


def _annotated(marker: str) -> Json:
    if marker == "nodes":
        names = {"type": "array", "items": _kind(str), "minItems": 1}
        return {
            "anyOf": [{"type": "integer", "minimum": 0}, names]
        }  # A zone may have only clients.
    if marker == "selection":
        return _kind(tuple[str, ...])
    if marker == "target":
        return _kind(str)
    if marker == "key":
        return {"type": ["string", "boolean"]}
    return _ref(marker)


def _latency() -> Json:
    forms: Json = {}
    for name, parameters in LATENCIES.items():
        wanted = [_ref(one) for one in parameters if one]
        listed = {
            "type": "array",
            "prefixItems": wanted,
            "minItems": len(wanted),
            "maxItems": len(wanted),
        }
        forms[name] = listed if len(wanted) > 1 else {"anyOf": [wanted[0], listed]}
    for name in TRACES:
        listed = {"type": "array", "items": _ref("duration"), "minItems": 1}
        forms[name] = {"anyOf": [listed, _FILE]}
    shares = {"type": "object", "additionalProperties": _ref("duration"), "minProperties": 2}
    forms[QUANTILES] = {"description": "the delay at each quantile", **shares}
    distribution = {**_mapping(forms), "minProperties": 1, "maxProperties": 1}
    return {"anyOf": [_ref("duration"), distribution]}


def _bandwidth() -> Json:
    parts = {"rate": _ref("bytes"), "queue": _ref("bytes")}
    return {"anyOf": [_ref("bytes"), _mapping(parts, ["rate"])]}


def _mapping(properties: Json, required: list[str] | None = None) -> Json:
    found: Json = {
        "type": "object",
        "properties": properties,
        "additionalProperties": False,
    }
    if required:
        found["required"] = required
    return found


def _ref(name: str) -> Json:
    return {"$ref": f"#/$defs/{name}"}


def first_line(kind: type) -> str:
    """Return the first line of a class's docstring."""
    return (inspect.getdoc(kind) or "").partition("\n")[0]


_SCALARS: Mapping[Any, Json] = {
    # Where text is expected, a number or a word such as `yes` is taken literally.
    str: {"type": ["string", "number", "boolean"]},
    int: {"type": "integer", "minimum": 0},
    float: {"type": "number", "minimum": 0},
    bool: {"type": "boolean"},
}


def schema_text() -> str:
    """Return the schema formatted as in `docs/`."""
    return json.dumps(scenario_schema(), indent=2, ensure_ascii=False) + "\n"
