"""Resolves the file names in programs, and loads the files that hold a single program."""

import os
from pathlib import Path

from msgspec.structs import replace

from swimnomad.base.inputs import note_input
from swimnomad.base.suggestions import choices
from swimnomad.base.texts import read_file
from swimnomad.base.values import REDACTED
from swimnomad.base.yaml_nodes import TEXT_BYTES_MAX, compose
from swimnomad.errors import ConfigError
from swimnomad.products.catalog import BUILT_IN
from swimnomad.products.program import Program
from swimnomad.scenario.files.outside import unquoted_outside
from swimnomad.scenario.files.program_variables import with_variables
from swimnomad.scenario.files.reading import Reader
from swimnomad.scenario.files.validate_programs import definition_problems
from swimnomad.scenario.spec.cluster import ScenarioCluster

_ENDINGS = (".yaml", ".yml")


def find_program(word: str, cluster: ScenarioCluster) -> Program:
    """Return the program for `--program`: a built-in product, one of the cluster's, or a file.

    Raises:
        ConfigError: If there is no such program, or its file is invalid.
    """
    if word in cluster.programs:
        return cluster.programs[word]
    if (program := Program(product=word.lower())).launcher:
        return program
    if word.lower().endswith(_ENDINGS):
        return read_program(Path(word))
    known = choices(word, (*cluster.programs, *BUILT_IN))
    raise ConfigError(f"cannot run the program {word!r}; expected a YAML file or one of {known}")


def read_program(path: Path) -> Program:
    """Load a file that holds the `cluster.program` section on its own.

    Raises:
        ConfigError: If the file is invalid.
    """
    note_input(path)
    data = read_file(path, TEXT_BYTES_MAX)
    reader = Reader(str(path), path.parent)
    program: Program = reader.read(compose(data, str(path), "a program file"), Program, "program")
    reader.report(definition_problems(program, "program"))
    return _located(program, "program", reader)


def with_files(cluster: ScenarioCluster, reader: Reader) -> ScenarioCluster:
    """Load the program files that a cluster names, and resolve what its programs refer to."""
    folder = reader.folder

    def resolved(program: Program, key: str) -> Program:
        name = program.product
        if not name.lower().endswith(_ENDINGS):
            return _located(program, key, reader)
        if folder is None:
            reader.fail_at(key, f"cannot load {name!r}, because the scenario is not in a file")
        if program != Program(product=name):
            reader.fail_at(key, "a program file takes no other keys")
        try:
            with unquoted_outside(reader.quotable, "program file"):
                return read_program(folder / name)
        except ConfigError as error:
            reader.fail_at(key, str(error).replace("\n", "; "))

    return replace(
        cluster,
        program=cluster.program and resolved(cluster.program, "cluster.program"),
        programs={
            name: resolved(program, f"cluster.programs.{name}")
            for name, program in cluster.programs.items()
        },
    )


def _located(program: Program, key: str, reader: Reader) -> Program:
    """Resolve a program's directory and its masked variables, and note the file that has them."""
    if reader.folder is not None and program.commands:
        program = replace(program, directory=str((reader.folder / program.directory).absolute()))
    if program.env_from:
        return with_variables(program, key, reader)
    # A file from version 0.10.0 has masked values without `env-from`, and runs with that text.
    if program.env and REDACTED not in program.env.values() and os.path.isfile(reader.source):
        origin = os.path.relpath(os.path.realpath(reader.source), Path(program.directory).resolve())
        return replace(program, env_from=origin)
    return program
