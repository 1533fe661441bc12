"""Takes the secrets out of a scenario that is saved, so that the file can be shared."""

from __future__ import annotations

from typing import Any

from msgspec.structs import replace

from swimnomad.base.redaction import (
    REDACTED,
    KnownSecrets,
    redact,
    redact_arguments,
    redact_variable,
)
from swimnomad.products.launch import NodeRequest
from swimnomad.products.program import Program
from swimnomad.protocol.gossip_keys import encode_key
from swimnomad.scenario.files.writing import to_yaml
from swimnomad.scenario.steps.base.scenario import Scenario
from swimnomad.scenario.steps.loops import map_steps


def shareable_yaml(scenario: Scenario, comment: str = "") -> str:
    """Return `to_yaml` of a scenario without its secrets. The comment says what was replaced."""
    keyless = without_keys(scenario)
    cluster = keyless.cluster
    masked = replace(
        cluster,
        program=cluster.program and _masked_program(cluster.program),
        programs={name: _masked_program(one) for name, one in cluster.programs.items()},
    )
    notes = [redact(line) for line in comment.splitlines()]
    if keyless != scenario:
        notes.append("The gossip keys were replaced with public ones.")
    if masked != cluster:
        notes.append(f"Secrets were replaced with {REDACTED}. Restore those that a program needs.")
    return to_yaml(replace(keyless, cluster=masked), "\n".join(notes))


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


def _masked_program(program: Program) -> Program:
    with KnownSecrets(program.env):
        return replace(
            program,
            env={name: redact_variable(name, value) for name, value in program.env.items()},
            command=redact_arguments(program.command),
            args=redact_arguments(program.args),
            members=_masked_request(program.members),
            leader=program.leader and _masked_request(program.leader),
        )


def _masked_request[Request: NodeRequest](request: Request) -> Request:
    return replace(request, url=redact(request.url), command=redact_arguments(request.command))
