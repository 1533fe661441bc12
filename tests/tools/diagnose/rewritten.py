"""Recorded incidents, converted to other tools' log formats."""

import json
import re
from datetime import UTC, datetime, timedelta, timezone

from reproduce.diagnosis.recorded import recorded_incidents

INCIDENTS = {incident.title: incident for incident in recorded_incidents()}
STAMP = re.compile(r"(\d{4})[-/](\d\d)[-/](\d\d)[T ](\d\d:\d\d:\d\d(?:\.\d+)?)(Z?)")
BERLIN = timezone(timedelta(hours=1))


def time_of(found):
    return datetime.fromisoformat(f"{found[1]}-{found[2]}-{found[3]}T{found[4]}Z")


def timed_lines(text):
    """Yield each line with its time; banner lines get the first timestamp."""
    time = time_of(STAMP.search(text)) if text else None
    for line in text.splitlines():
        if found := STAMP.search(line):
            time = max(time, time_of(found))
        yield time, line


def shifted(text, seconds):
    def shift(found):
        time = time_of(found) + timedelta(seconds=seconds)
        return f"{time:%Y-%m-%dT%H:%M:%S.%fZ}" if found[5] else f"{time:%Y/%m/%d %H:%M:%S}"

    return STAMP.sub(shift, text)


def iso(time):
    return f"{time.astimezone(UTC):%Y-%m-%dT%H:%M:%S.%f}123Z"


PREFIXES = {
    "syslog": lambda t, host, line: f"{t.astimezone(BERLIN):%b %d %H:%M:%S} {host} app[41]: {line}",
    "rsyslog": lambda t, host, line: f"{t.astimezone(BERLIN).isoformat()} {host} app[41]: {line}",
    "rfc5424": lambda t, host, line: f"<30>1 {iso(t)} {host}.example.com app 41 - - {line}",
    "kubectl": lambda t, host, line: f"[pod/{host}/app] {iso(t)} {line}",
    "compose": lambda t, host, line: f"\x1b[36mproject-{host}-1  |\x1b[0m {line}",
    "service": lambda t, host, line: f"{iso(t)} stack_app.1.x8k2m4@{host}    | {line}",
    "stern": lambda t, host, line: f"{host} app {line}",
    "pdsh": lambda t, host, line: f"{host}: {line}",
    "grep": lambda t, host, line: f"logs/{host}.log:17:{line}",
    "journal-json": lambda t, host, line: json.dumps(
        {"__REALTIME_TIMESTAMP": f"{t.timestamp() * 1e6:.0f}", "_HOSTNAME": host, "MESSAGE": line}
    ),
    "fluent": lambda t, host, line: json.dumps(
        {"log": f"{line}\n", "time": iso(t), "kubernetes": {"pod_name": host}}
    ),
}


def merged(texts, prefix):
    """Return one file with all lines in time order, each prefixed with its node."""
    lines = [
        (time, PREFIXES[prefix](time, name.removesuffix(".log"), line))
        for name, text in texts.items()
        for time, line in timed_lines(text)
    ]
    return {"all.log": "\n".join(line for _, line in sorted(lines, key=lambda pair: pair[0]))}


def excerpts(texts):
    """Return the logs with cluster startup, including the banners, removed."""
    joined = max(
        time_of(STAMP.search(text)) for name, text in texts.items() if "second" not in name
    )
    start = joined + timedelta(seconds=5)
    return {
        name: "\n".join(line for time, line in timed_lines(text) if time > start)
        for name, text in texts.items()
    }


def anonymous(texts):
    return {f"{'abcdefgh'[index]}.txt": text for index, text in enumerate(texts.values())}


def old_consul(texts):
    """Return logs in Consul's pre-1.7 format: local time, whole seconds, no logger names."""
    line = re.compile(r"(\d{4})-(\d\d)-(\d\d)T([\d:]+)\.\d+Z (\[\w+\]) +agent[\w.]*: ")
    return {name: line.sub(r"\1/\2/\3 \4 \5 ", text) for name, text in texts.items()}
