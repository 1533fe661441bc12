"""The published JSON Schema is up to date, accepts valid scenarios and rejects invalid ones."""

import json
import re
from pathlib import Path
from typing import Any

import pytest
import yaml

from swimnomad.scenario.files.schema import DIALECT, schema_text

ROOT = Path(__file__).resolve().parents[3]
SCHEMA = ROOT / "docs" / "scenario.schema.json"
TYPES: dict[str, Any] = {
    "object": dict,
    "array": list,
    "string": str,
    "integer": int,
    "number": (int, float),
    "boolean": bool,
    "null": type(None),
}
KEYWORDS = {"$schema", "$defs", "$ref", "title", "description", "type", "enum", "const"} | {
    *("oneOf", "anyOf", "not", "properties", "required", "additionalProperties"),
    *("minProperties", "maxProperties", "items", "prefixItems", "minItems", "maxItems"),
    *("pattern", "minimum", "maximum"),
}


class Validator:
    """A validator for the subset of JSON Schema that we use; unknown keywords are errors."""

    def __init__(self, schema: dict[str, Any]) -> None:
        self._root = schema

    def is_valid(self, value: Any, schema: dict[str, Any] | bool | None = None) -> bool:
        schema = self._root if schema is None else schema
        if isinstance(schema, bool):
            return schema
        assert set(schema) <= KEYWORDS, set(schema) - KEYWORDS
        if "$ref" in schema:
            name = schema["$ref"].removeprefix("#/$defs/")
            return self.is_valid(value, self._root["$defs"][name])
        return (
            self._is_value(value, schema)
            and self._is_one_of(value, schema)
            and (not isinstance(value, dict) or self._is_object(value, schema))
            and (not isinstance(value, list) or self._is_array(value, schema))
        )

    def _is_value(self, value: Any, schema: dict[str, Any]) -> bool:
        kinds = schema.get("type", [])
        kinds = [kinds] if isinstance(kinds, str) else kinds
        is_number = isinstance(value, int | float) and not isinstance(value, bool)
        return (
            (not kinds or any(self._is_type(value, kind) for kind in kinds))
            and ("enum" not in schema or value in schema["enum"])
            and ("const" not in schema or self._is_same(value, schema["const"]))
            and ("not" not in schema or not self.is_valid(value, schema["not"]))
            and (
                "pattern" not in schema
                or not isinstance(value, str)
                or re.search(schema["pattern"], value) is not None
            )
            and (not is_number or schema.get("minimum", value) <= value)
            and (not is_number or value <= schema.get("maximum", value))
        )

    def _is_same(self, value: Any, other: Any) -> bool:
        return value == other and isinstance(value, bool) == isinstance(other, bool)

    def _is_type(self, value: Any, kind: str) -> bool:
        if isinstance(value, bool) and kind != "boolean":
            return False
        return isinstance(value, TYPES[kind])

    def _is_one_of(self, value: Any, schema: dict[str, Any]) -> bool:
        if "anyOf" in schema and not any(self.is_valid(value, one) for one in schema["anyOf"]):
            return False
        return (
            "oneOf" not in schema or sum(self.is_valid(value, one) for one in schema["oneOf"]) == 1
        )

    def _is_object(self, value: dict[str, Any], schema: dict[str, Any]) -> bool:
        properties = schema.get("properties", {})
        others = schema.get("additionalProperties", True)
        return (
            all(name in value for name in schema.get("required", ()))
            and all(
                self.is_valid(item, properties.get(name, others)) for name, item in value.items()
            )
            and schema.get("minProperties", 0) <= len(value)
            and len(value) <= schema.get("maxProperties", len(value))
        )

    def _is_array(self, value: list[Any], schema: dict[str, Any]) -> bool:
        first = schema.get("prefixItems", [])
        return (
            schema.get("minItems", 0) <= len(value) <= schema.get("maxItems", len(value))
            and all(self.is_valid(item, one) for item, one in zip(value, first, strict=False))
            and all(self.is_valid(item, schema.get("items", True)) for item in value[len(first) :])
        )


@pytest.fixture(scope="module")
def validator() -> Validator:
    return Validator(json.loads(SCHEMA.read_text()))


def test_published_schema_is_up_to_date() -> None:
    command = "make generate"
    assert SCHEMA.read_text() == schema_text(), f"write it anew: {command}"
    assert json.loads(SCHEMA.read_text())["$schema"] == DIALECT


EXPECT = "expect: [{converged: }]\n"


@pytest.mark.parametrize(
    "text",
    [
        "cluster: {nodes: [a, b], profile: lan, start: converged}\n" + EXPECT,
        "cluster: {regions: {eu: 3}, overrides: {probe_interval: 1s, buddy: false}}\n" + EXPECT,
        "network: {latency: {uniform: [1ms, 5ms]}, links: [{between: [a, b], mtu: 9}]}\n" + EXPECT,
        "network: {links: {from: a, to: b, bandwidth: {rate: 1MB}, loss: 0.5}}\n" + EXPECT,
        "steps: [{kill: node-1}, {heal: }, {at: 5s, loss: 10%}, {churn: }]\n" + EXPECT,
        "steps: [{after: {status: {of: a, as: failed}}, latency: 5ms}]\n" + EXPECT,
        "steps: [{skew: {target: a, jump: -5s}, after: converged}]\n" + EXPECT,
        "steps: [{repeat: {times: 2, steps: [{pause: a}]}}]\n" + EXPECT,
        "steps: [{latency: {delay: {shuffled: [1ms, 2ms]}}}]\n" + EXPECT,
        "network: {latency: {trace: traces/line.txt}}\n" + EXPECT,
        "cluster: {labels: {red: a, blue: [b, c]}}\n" + EXPECT,
        "steps: [{restart: {target: a, label: red}}, {restart: {target: b, label: ''}}]\n" + EXPECT,
        "expect: [{detected: , within: bound, of: x}, {agree: , at: end}]\n",
        "cluster:\nnetwork:\nsteps:\n" + EXPECT,
        "cluster: {nodes: [1, 2]}\nsteps: [{kill: 1, id: 1}]\nexpect: [{agree: , of: 1}]\n",
    ],
)
def test_schema_accepts_valid_scenario(text: str, validator: Validator) -> None:
    assert validator.is_valid(yaml.safe_load(text))


@pytest.mark.parametrize(
    "text",
    [
        "colour: red\n" + EXPECT,
        "cluster: {profile: fast}\n" + EXPECT,
        "cluster: {overrides: {probe_intervall: 1s}}\n" + EXPECT,
        "cluster: {overrides: {label: red}}\n" + EXPECT,
        "cluster: {labels: red}\n" + EXPECT,
        "steps: [{explode: node-1}]\n" + EXPECT,
        "steps: [{kill: node-1, pause: node-2}]\n" + EXPECT,
        "steps: [{kill: }]\n" + EXPECT,
        "steps: [{at: 5, kill: a}]\n" + EXPECT,
        "steps: [{loss: 10 percent}]\n" + EXPECT,
        "steps: [{query: {}}]\n" + EXPECT,
        "steps: [{latency: {delay: {uniform: [1ms]}}}]\n" + EXPECT,
        "network: {loss: 5}\n" + EXPECT,
        "network: {latency: {trace: {file: line.txt}}}\n" + EXPECT,
        "expect: [{status: {of: a, as: dead}}]\n",
        "expect: [{converged: , within: soon}]\n",
    ],
)
def test_schema_rejects_invalid_scenario(text: str, validator: Validator) -> None:
    assert not validator.is_valid(yaml.safe_load(text))


def test_schema_accepts_unknown_steps_and_checks_only_with_modules(validator) -> None:
    for part in ({"steps": [{"own-step": "node-1"}]}, {"expect": ["own-check"]}):
        assert not validator.is_valid(part)
        assert validator.is_valid({"modules": "own.py", **part})
