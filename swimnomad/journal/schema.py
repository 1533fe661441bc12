"""The JSON Schema of the journal format, generated from the recorded classes.

python -m swimnomad.journal.schema > docs/journal.schema.json
"""

import json
from collections.abc import Mapping
from typing import Any

import msgspec

from swimnomad.journal.rendering import LINE_KEYS
from swimnomad.journal.types import (
    EFFECTS,
    INPUTS,
    RAFT_EFFECTS,
    RAFT_INPUTS,
    Json,
    definitions,
    fields_schema,
    summary_of,
)
from swimnomad.journal.writer import FORMAT

_START: Mapping[str, Json] = {
    "time": {"type": "number", "description": "Seconds since the start of the run."},
    "node": {"type": "string"},
}
_CLOCK: Json = {"type": "number", "description": "The node's clock, if it differs from `time`."}


def journal_schema() -> Json:
    """Return the JSON Schema (2020-12) of one journal line."""
    lines = [
        _object(
            {
                "journal": {"const": FORMAT},
                "seed": {"type": ["integer", "string"]},
                "program": {"type": "string", "description": "The version that wrote the file."},
            }
        ),
        _object(
            {
                "roster": {"type": "integer", "minimum": 1},
                "nodes": {"type": "array", "items": {"$ref": "#/$defs/KnownNode"}},
            }
        ),
        *(_line("input", kind) for kind in INPUTS.values()),
        *(_line("effect", kind) for kind in EFFECTS.values()),
        *(_line("raft_input", kind) for kind in RAFT_INPUTS.values()),
        *(_line("raft_effect", kind) for kind in RAFT_EFFECTS.values()),
        {
            "description": "The end marker of a complete journal, with the count of prior lines.",
            **_object({"end": {"type": "integer", "minimum": 1}}),
        },
        {
            "type": "object",
            "description": "A fault or lifecycle event on a node. Other keys depend on its type.",
            "properties": {**_START, "fault": {"type": "string"}},
            "required": [*_START, "fault"],
        },
    ]
    return {
        "$schema": "https://json-schema.org/draft/2020-12/schema",
        "title": "One line of a swimnomad journal",
        "description": "Bytes are hexadecimal, with (N) for N zero bytes. Keys are in this order.",
        "oneOf": lines,
        "$defs": definitions(),
    }


def _line(what: str, kind: type[msgspec.Struct]) -> Json:
    fields = {
        f"{field}_" if field in LINE_KEYS else field: schema
        for field, schema in fields_schema(kind).items()
    }
    clock = {"clock": _CLOCK} if what.endswith("input") else {}
    line = _object({**_START, **clock, what: {"const": kind.__name__}, **fields})
    line["required"] = [key for key in line["required"] if key != "clock"]
    return {"description": summary_of(kind), **line}


def _object(properties: Mapping[str, Any]) -> Json:
    return {
        "type": "object",
        "properties": dict(properties),
        "required": list(properties),
        "additionalProperties": False,
    }


def schema_text() -> str:
    """Return the contents of `docs/journal.schema.json`."""
    return json.dumps(journal_schema(), indent=1) + "\n"


if __name__ == "__main__":
    print(schema_text(), end="")
