"""Handlers for Nomad's pprof endpoints, which profile the agent's process.

Where Go's runtime reports on goroutines, these profiles report on tasks. `Profiler` collects the
data from the running process, and this module converts it to the requested format.

Source: nomad v1.0.4, command/agent/pprof/pprof.go.
"""

from collections.abc import Mapping
from typing import Final

from swimnomad.base.redaction import redact_arguments
from swimnomad.nomad.api.agents import AgentProfile, Profile
from swimnomad.nomad.interfaces.failures import coded
from swimnomad.nomad.process.services import Profiler, Services
from swimnomad.nomad.telemetry.pprof import (
    Samples,
    activities_text,
    count_stacks,
    encode_samples,
    samples_text,
)

LOOKUPS: Final = ("allocs", "block", "goroutine", "heap", "mutex", "threadcreate")
"""The named profiles of Go's runtime."""
GO_TRACE: Final = "go-trace"
"""The `profile` value that selects Go's trace format. Nomad ignores that field for traces."""

_TEXT: Final = {
    "Content-Type": "text/plain; charset=utf-8",
    "X-Content-Type-Options": "nosniff",
}
_CONTENTION: Final = {
    "block": "--- contention:\ncycles/second=1000000000\n",
    "mutex": "--- mutex:\ncycles/second=1000000000\nsampling period=0\n",
}
"""Headers of the block and mutex profiles, which are always empty, as they are in Nomad."""


async def take_profile(request: AgentProfile, agent_id: str, services: Services) -> Profile:
    """Take the requested profile of this process.

    Raises:
        RequestFailed: The profile type is unknown, or that profile is already running.
    """
    seconds = max(request.seconds, 1)
    match request.kind:
        case "cmdline":
            words = redact_arguments(services.command_line())
            payload = "\0".join(words).encode("utf-8", "surrogateescape")
            return Profile(agent_id, payload, _TEXT)
        case "cpu":
            found = await services.profiler.cpu(seconds)
            return Profile(agent_id, encode_samples(found), _attachment("profile"))
        case "trace":
            payload = await services.profiler.trace(seconds, for_go=request.profile == GO_TRACE)
            return Profile(agent_id, payload, _attachment("trace"))
        case "lookup" if request.profile in LOOKUPS:
            return await _look_up(request, agent_id, services.profiler, seconds)
        case "lookup":
            raise coded(404, f"Pprof profile not found profile: {request.profile}")
        case _:
            # Nomad wraps this one twice.
            raise coded(500, str(coded(404, "Unknown profile request type")))


async def _look_up(
    request: AgentProfile, agent_id: str, profiler: Profiler, seconds: int
) -> Profile:
    name, text = request.profile, ""
    match name:
        case "heap" | "allocs":
            samples = await profiler.heap(seconds, collect=name == "heap" and request.gc > 0)
        case "goroutine":
            tasks = profiler.tasks()
            samples = count_stacks(name, tasks)
            if request.debug >= 2:
                text = activities_text(tasks)
        case "threadcreate":
            samples = count_stacks(name, profiler.threads())
        case _:
            kinds = (("contentions", "count"), ("delay", "nanoseconds"))
            samples = Samples(kinds, {}, kinds[0])
            text = _CONTENTION[name]
    if request.debug:
        text = text or samples_text(name, samples)
        return Profile(agent_id, text.encode("utf-8", "replace"), _TEXT)
    return Profile(agent_id, encode_samples(samples), _attachment(name))


def _attachment(name: str) -> Mapping[str, str]:
    return {
        "Content-Disposition": f'attachment; filename="{name}"',
        "Content-Type": "application/octet-stream",
        "X-Content-Type-Options": "nosniff",
    }
