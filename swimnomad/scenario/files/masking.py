"""Takes the secrets out of a scenario that is saved, so that the file can be shared."""

import re
from typing import Any

from msgspec.structs import replace

from swimnomad.base.harmless_variables import is_harmless_for_program
from swimnomad.base.redaction import KnownSecrets, redact, redact_arguments
from swimnomad.base.values import REDACTED
from swimnomad.products.launch import NodeRequest
from swimnomad.products.program import ENVIRONMENT, Program
from swimnomad.protocol.gossip_keys import encode_key
from swimnomad.scenario.files.program_variables import original_variables
from swimnomad.scenario.files.writing import to_yaml
from swimnomad.scenario.steps.base.scenario import Scenario
from swimnomad.scenario.steps.loops import map_steps

_RESTORE = f"Secrets in commands and URLs are {REDACTED}. Restore them before a run."


def shareable_yaml(scenario: Scenario, comment: str = "") -> str:
    """Return `to_yaml` of a scenario without its secrets. The comment says what was replaced."""
    keyless = without_keys(scenario)
    cluster = keyless.cluster
    shown = redact(comment, of_program=True)
    notes = ["The gossip keys were replaced with public ones."] if keyless != scenario else []

    def masked(program: Program, key: str) -> Program:
        without_values = _masked_variables(program, key, shown)
        if without_values.env_from == ENVIRONMENT:
            notes.append(f"Before a run, export each variable that is {REDACTED} in `env`.")
        elif without_values.env_from:
            notes.append(f"A run reads the values that are {REDACTED} in `env` from `env-from`.")
        with KnownSecrets(program.env):
            result = _masked_commands(without_values)
        if result != without_values:
            notes.append(_RESTORE)
        return result

    cluster = replace(
        cluster,
        program=cluster.program and masked(cluster.program, "cluster.program"),
        programs={
            name: masked(one, f"cluster.programs.{name}") for name, one in cluster.programs.items()
        },
    )
    steps = tuple(map_steps(keyless.steps, lambda args: args.without_secrets()))
    if steps != keyless.steps:
        notes.append(_RESTORE)
    lines = [*shown.splitlines(), *dict.fromkeys(notes)]
    return to_yaml(replace(keyless, cluster=cluster, steps=steps), "\n".join(lines))


def without_keys(scenario: Scenario) -> Scenario:
    """Replace a scenario's gossip keys with public ones. Equal keys stay equal."""
    cluster = scenario.cluster
    stand_ins: dict[bytes, object] = {cluster.key_of(True): True}

    def replaced(part: Any) -> Any:  # noqa: ANN401 - the cluster, or any step
        key = getattr(part, "overrides", {}).get("encrypt")
        if not key or not isinstance(key, str):
            return part
        other = stand_ins.setdefault(cluster.key_of(key), encode_key(b"%032d" % len(stand_ins)))
        return replace(part, overrides={**part.overrides, "encrypt": other})

    steps = tuple(map_steps(scenario.steps, replaced))
    return replace(scenario, cluster=replaced(cluster), steps=steps)


def _masked_variables(program: Program, key: str, comment: str) -> Program:
    """Mask a program's `env`, and set `env-from` to where a run finds the values again."""
    hidden = {
        name: value
        for name, value in program.env.items()
        if not (is_harmless_for_program(name, value) or _is_set_in(comment, name, value))
    }
    if not hidden:
        return replace(program, env_from="")
    # An option or an edit may have changed a value since the file was read.
    original = original_variables(program, key)
    is_in_file = all(original.get(name, REDACTED) == value for name, value in hidden.items())
    return replace(
        program,
        env=program.env | dict.fromkeys(hidden, REDACTED),
        env_from=program.env_from if original and is_in_file else ENVIRONMENT,
    )


def _is_set_in(comment: str, name: str, value: str) -> bool:
    """Return whether a comment already shows a variable, as the value of a sweep's `--set`."""
    setting = re.escape(f".env.{name}={value}")
    return value != REDACTED and bool(re.search(rf"{setting}(?![^\s,])", comment))


def _masked_commands(program: Program) -> Program:
    return replace(
        program,
        command=redact_arguments(program.command),
        args=redact_arguments(program.args),
        members=_masked_request(program.members),
        leader=program.leader and _masked_request(program.leader),
    )


def _masked_request[Request: NodeRequest](request: Request) -> Request:
    url = redact(request.url, of_program=True)
    return replace(request, url=url, command=redact_arguments(request.command))
