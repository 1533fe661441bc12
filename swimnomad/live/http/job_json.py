"""Fills in Nomad's defaults for a job submitted over HTTP.

As in Nomad, the receiving agent does this, so the job can be forwarded to a real region.

Source: nomad v1.0.4, api/jobs.go, api/tasks.go, the methods Canonicalize.
"""

from collections.abc import Mapping
from typing import Final

from swimnomad.errors import MalformedMessage
from swimnomad.live.http.unsupported import reject_fields
from swimnomad.nomad.api.fields import NANOSECONDS, Json

PARTS_MAX: Final = 500
"""Maximum number of task groups or tasks per job. Defaults expand even `{}` to a kilobyte."""
_WORD_MAX: Final = 64
"""Maximum length of fields such as `Mode`, which are copied into every group and task."""

_SECOND: Final = NANOSECONDS
_MINUTE: Final = 60 * _SECOND
_HOUR: Final = 60 * _MINUTE
_MIGRATE: Final = {
    "MaxParallel": 1,
    "HealthCheck": "checks",
    "MinHealthyTime": 10 * _SECOND,
    "HealthyDeadline": 5 * _MINUTE,
}
_UPDATE: Final = {
    **_MIGRATE,
    "Stagger": 30 * _SECOND,
    "ProgressDeadline": 10 * _MINUTE,
    "AutoRevert": False,
    "AutoPromote": False,
    "Canary": 0,
}
_RESTART: Final = {"Attempts": 2, "Interval": 30 * _MINUTE, "Delay": 15 * _SECOND, "Mode": "fail"}
_OF_TYPES: Final[Mapping[str, Json]] = {
    "service": {
        "Migrate": _MIGRATE,
        "ReschedulePolicy": {
            "Attempts": 0,
            "Interval": 0,
            "Delay": 30 * _SECOND,
            "DelayFunction": "exponential",
            "MaxDelay": _HOUR,
            "Unlimited": True,
        },
    },
    "batch": {
        "RestartPolicy": {**_RESTART, "Attempts": 3, "Interval": 24 * _HOUR},
        "ReschedulePolicy": {
            "Attempts": 1,
            "Interval": 24 * _HOUR,
            "Delay": 5 * _SECOND,
            "DelayFunction": "constant",
            "MaxDelay": 0,
            "Unlimited": False,
        },
    },
}
_JOB: Final[Json] = {
    "ID": "",
    "Name": "",
    "Region": "",
    "Namespace": "",
    "Type": "service",
    "Priority": 50,
    "Update": None,
    "Periodic": None,
    "TaskGroups": [],
}
_PERIODIC: Final[Json] = {
    "Enabled": True,
    "Spec": "",
    "SpecType": "cron",
    "ProhibitOverlap": False,
    "TimeZone": "UTC",
}
_GROUP: Final[Json] = {
    "Name": "",
    "Count": 1,
    "Tasks": [],
    "Update": None,
    "RestartPolicy": _RESTART,
    "EphemeralDisk": {"Sticky": False, "Migrate": False, "SizeMB": 300},
}
_GROUP_FEATURES: Final = dict.fromkeys(
    ("Disconnect", "MaxClientDisconnect", "PreventRescheduleOnLost"), "disconnected clients"
)
_TASK: Final[Json] = {
    **dict.fromkeys(("Name", "Driver", "User", "KillSignal", "Kind"), ""),
    **dict.fromkeys(("Config", "Env", "Meta", "Services", "Templates", "Artifacts", "Vault")),
    **dict.fromkeys(("Constraints", "Affinities", "Lifecycle", "VolumeMounts", "DispatchPayload")),
    "Resources": {"CPU": 100, "MemoryMB": 300, "DiskMB": 0, "Networks": None, "Devices": None},
    "LogConfig": {"MaxFiles": 10, "MaxFileSizeMB": 10},
    "KillTimeout": 5 * _SECOND,
    "ShutdownDelay": 0,
    "Leader": False,
}


def completed_job(given: object) -> Json:
    """Return the job with defaults filled in for omitted fields.

    Raises:
        MalformedMessage: A field has the wrong type, or there are too many groups or tasks.
        UnsupportedFeature: The job uses an unsupported field of a later version.
    """
    job = _completed(given, _JOB, "Job")
    reject_fields(job, {"VersionTag": "job version tags"})
    job["Name"] = job["Name"] or job["ID"]
    # Current Go clients send priority 0 to select the server's default.
    job["Priority"] = job["Priority"] or _JOB["Priority"]
    if job["Periodic"] is not None:
        job["Periodic"] = _completed(job["Periodic"], _PERIODIC, "Periodic")
    defaults = _GROUP | _OF_TYPES.get(job["Type"], {})
    if job["Update"] is not None or job["Type"] == "service":
        # Groups inherit the job's strategy, and the job keeps only these two fields of it.
        update = _completed(job["Update"], _UPDATE, "Update")
        defaults["Update"] = {key: update[key] for key in _UPDATE}
        job["Update"] = {key: update[key] for key in ("Stagger", "MaxParallel")}
    _check_count(len(job["TaskGroups"]), "task groups")
    job["TaskGroups"] = [_completed(one, defaults, "TaskGroups") for one in job["TaskGroups"]]
    _check_count(sum(len(group["Tasks"]) for group in job["TaskGroups"]), "tasks")
    for group in job["TaskGroups"]:
        reject_fields(group, _GROUP_FEATURES)
        task = _TASK | {"RestartPolicy": {key: group["RestartPolicy"][key] for key in _RESTART}}
        group["Tasks"] = [_completed(one, task, "Tasks") for one in group["Tasks"]]
    return job


def _check_count(count: int, what: str) -> None:
    if count > PARTS_MAX:
        raise MalformedMessage(f"a job may have at most {PARTS_MAX} {what}, got {count}")


def _completed(given: object, defaults: Mapping[str, object], where: str) -> Json:
    """Merge an object with its defaults, ignoring key case and nulls as Go does."""
    if not isinstance(given, dict | None):
        raise MalformedMessage(f"{where}: expected an object")
    names = {name.lower(): name for name in defaults}
    found: Json = dict(defaults)
    for key, value in (given or {}).items():
        name = names.get(key.lower(), str(key))
        default = defaults.get(name)
        if isinstance(default, dict):
            found[name] = _completed(value, default, name)
        elif value is not None:
            if default is not None and type(value) is not type(default):
                raise MalformedMessage(f"{where}.{name}: expected {type(default).__name__}")
            if default and isinstance(value, str) and len(value) > _WORD_MAX:
                raise MalformedMessage(f"{where}.{name}: more than {_WORD_MAX} characters")
            found[name] = value
    return found
