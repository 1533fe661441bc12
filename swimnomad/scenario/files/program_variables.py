"""Restores the variables that were masked in a saved scenario, from the file that has them."""

import os
from pathlib import Path

import yaml
from msgspec.structs import replace

from swimnomad.base.inputs import note_input
from swimnomad.base.prose import listed
from swimnomad.base.texts import read_file
from swimnomad.base.values import REDACTED
from swimnomad.base.yaml_nodes import TEXT_BYTES_MAX, compose
from swimnomad.errors import ConfigError
from swimnomad.products.program import ENVIRONMENT, Program
from swimnomad.scenario.files.reading import Reader


def original_variables(program: Program, key: str) -> dict[str, str]:
    """Return the `env` that the file `env-from` has for a program; empty if it has none.

    That file is a scenario with a program at the same dotted `key`, or a program file.
    """
    if program.env_from in ("", ENVIRONMENT):
        return {}
    path = Path(program.directory, program.env_from)
    note_input(path)
    reader = Reader(str(path))
    try:
        node: yaml.Node = compose(read_file(path, TEXT_BYTES_MAX), str(path))
        parents = key.split(".", 2) if "cluster" in reader.pairs(node, "") else []
        for name in (*parents, "env"):
            node = reader.pairs(node, "")[name]
        variables: dict[str, str] = reader.read(node, dict[str, str], "env")
    except ConfigError, KeyError:  # The error is not shown, since it could quote any file.
        return {}
    return variables


def with_variables(program: Program, key: str, reader: Reader) -> Program:
    """Fill in the masked variables that `env-from` has, and check that the others are set.

    A value from the environment stays masked until the program starts. Otherwise, the list of
    commands would show any variable that an untrusted scenario asks for.
    """
    if not program.masked_variables:
        return program
    original = original_variables(program, key)
    restored = {name: original.get(name, REDACTED) for name in program.masked_variables}
    program = replace(program, env=program.env | restored)
    if missing := [name for name in program.masked_variables if name not in os.environ]:
        reader.fail_at(
            f"{key}.env",
            f"the saved file has no value for {listed(missing)}; set each as an environment"
            f" variable, or write it in place of {REDACTED}",
        )
    return program
