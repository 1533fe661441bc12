"""Runs one seed: the mistakes, up to three rounds of diagnosis and repair, and the data check."""

import json
import shutil
import time  # noqa: TID251 - real programs
from pathlib import Path
from typing import Any

import msgspec

from reproduce.repairs.checkout import diagnose, run_in_sandbox
from reproduce.repairs.mistakes import losses
from reproduce.repairs.mistakes.breaking import make_mistakes
from reproduce.repairs.mistakes.fleet import Fleet
from reproduce.repairs.mistakes.following import choose_repair, follow, manual_steps
from reproduce.repairs.mistakes.outcomes import Loss, Outcome, Result, Round
from reproduce.repairs.mistakes.truth import find_fault, wait_until_healthy
from swimnomad.clusters.state.saved import FILE_NAME

ROUNDS = 3
_SETTLE_TIME = 70.0
_REPAIR_TIME = 75.0


def try_seed(product: str, seed: int, keep: Path | None = None) -> Result:
    """Run one seed in a new sandbox. Its records replace the directory `PRODUCT-SEED` in `keep`."""
    directory = "records"  # This is in the sandbox's temporary directory.
    if keep is not None:
        directory = str(keep.resolve() / f"{product}-{seed}")
        shutil.rmtree(directory, ignore_errors=True)
    began = time.monotonic()
    try:
        result = msgspec.convert(run_in_sandbox(_run, product, seed, directory), Result)
    except RuntimeError as error:
        result = Result(product, seed, Outcome.ERROR, fault=str(error))
    result.seconds = time.monotonic() - began
    return result


def _run(product: str, seed: int, directory: str) -> object:
    """Return the result of one seed as JSON data; call this in a sandbox."""
    fleet, result, records = Fleet(product), Result(product, seed), Path(directory)
    records.mkdir(parents=True)
    try:
        fleet.bootstrap()
        result.mistakes.extend(make_mistakes(fleet, seed, records))
        result.fault = wait_until_healthy(fleet, _SETTLE_TIME)
        unrecoverable = losses.missing_from_disks(fleet)
        result.outcome = _run_rounds(fleet, result, records)
        result.losses = _classify_losses(fleet, result, unrecoverable)
        if result.outcome is Outcome.NEVER_BROKEN and len(fleet.servers) >= 3:
            result.has_finding = bool(result.rounds[0].causes)
    finally:
        fleet.copy_logs(records)
        (records / "result.json").write_bytes(msgspec.json.format(msgspec.json.encode(result)))
    return msgspec.to_builtins(result)


def _run_rounds(fleet: Fleet, result: Result, records: Path) -> Outcome:
    """Diagnose and repair until the cluster is healthy. Update the result's rounds and fault."""
    if not fleet.survey().responsive:
        return Outcome.NOTHING_RUNS
    for number in range(1, ROUNDS + 1):
        round_ = Round(fault_before=result.fault)
        result.rounds.append(round_)
        directory = records / f"round-{number}"
        directory.mkdir()
        findings = _diagnose(fleet, round_, directory)
        result.fault = round_.fault_after
        if round_.fault_before and round_.fault_after and round_.verdict == "healthy":
            return Outcome.CALLED_HEALTHY
        if result.fault:
            _repair(fleet, findings, round_, directory)
            result.fault = wait_until_healthy(fleet, _REPAIR_TIME)
        if not result.fault:
            return _healthy_outcome(result.rounds)
    return Outcome.NOT_REPAIRED


def _diagnose(fleet: Fleet, round_: Round, directory: Path) -> list[dict[str, Any]]:
    """Run `diagnose` with the URLs of all existing machines, and return its findings."""
    fleet.asked = fleet.inventory.existing
    findings = []
    try:
        answer = diagnose(fleet)
    except RuntimeError as error:
        (directory / "diagnosis.txt").write_text(str(error))
    else:
        (directory / "diagnosis.txt").write_text(answer["text"])
        (directory / FILE_NAME).write_text(answer["saved"])
        findings, state = answer["findings"], answer["state"]
        round_.verdict = "healthy" if state["healthy"] else state.get("verdict", "not healthy")
        round_.causes = [finding["cause"] for finding in findings]
    round_.fault_after = find_fault(fleet)
    lines = [
        f"before the diagnosis: {round_.fault_before or 'healthy'}",
        f"after the diagnosis: {round_.fault_after or 'healthy'}",
        *map(repr, fleet.inventory.machines.values()),
    ]
    (directory / "truth.txt").write_text("\n".join(lines) + "\n")
    return findings


def _repair(fleet: Fleet, findings: list[dict[str, Any]], round_: Round, directory: Path) -> None:
    """Follow the first usable repair, if there is one."""
    repair = choose_repair(fleet.survey(), findings)
    if repair is None:
        return
    (directory / "repair.json").write_text(json.dumps(repair, indent=2) + "\n")
    failures = follow(fleet, repair)
    if failures:
        (directory / "failed-steps.txt").write_text("\n\n".join(failures) + "\n")
    round_.risk = repair["risk"]
    round_.has_manual_steps = bool(manual_steps(repair))
    round_.failed_steps = len(failures)


def _healthy_outcome(rounds: list[Round]) -> Outcome:
    """Return the outcome for a cluster that is healthy after these rounds."""
    if any(round_.has_manual_steps for round_ in rounds):
        return Outcome.REPAIRED_MANUALLY
    if any(round_.risk is not None for round_ in rounds):
        return Outcome.REPAIRED
    if rounds[0].fault_before or rounds[0].fault_after:
        return Outcome.HEALED
    return Outcome.NEVER_BROKEN


def _classify_losses(
    fleet: Fleet, result: Result, unrecoverable: set[str]
) -> dict[Loss, list[str]]:
    """Return the lost writes by kind. `unrecoverable` were on no disk before the first round."""
    risks = [round_.risk for round_ in result.rounds if round_.risk is not None]
    if not result.fault:
        missing = losses.missing_from_healthy(fleet)
    elif risks:
        missing = losses.missing_from_broken(fleet)
    else:
        missing = losses.missing_from_disks(fleet)
    was_warned = any(not risk.startswith("Nothing is lost") for risk in risks)
    later = Loss.WITH_WARNING if was_warned else Loss.WITHOUT_WARNING
    by_kind = {Loss.BY_MISTAKES: missing & unrecoverable, later: missing - unrecoverable}
    return {loss: sorted(keys) for loss, keys in by_kind.items() if keys}
