"""Time and memory of `swimnomad diagnose` on large logs, compared with `grep -c memberlist`.

    python -m bench diagnose                    1 GB in the text format of Consul
    python -m bench diagnose --format json      the same as JSON
    python -m bench diagnose --megabytes 100

The logs are those of five nodes, one of which is paused again and again; 1% of the lines are
gossip. They are written to a temporary directory and deleted afterwards. Times are CPU time, with
the files in the page cache. On a terminal, the command draws its progress bar.
"""

import argparse
import json
import os
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path

from swimnomad.products.logs.timestamps import rfc3339

RATIO_MAX, MEGABYTES_MAX = 20, 300
NODES = ("n1", "n2", "n3", "n4", "n5")
PAUSED = "n4"
START, PERIOD, PAUSE = 1_709_287_200, 120, 10
LINES_PER_PERIOD = 500
"""Five of a period's lines are gossip."""
NOISE = (
    ("agent.http", "Request finished: method=GET url=/v1/health/service/web from=10.0.3.7:51324"),
    ("agent", 'Check status updated: check=service:web-4 status=passing output="HTTP 200 OK"'),
    ("agent.dns", "request served from client: name=db.service.consul. type=A latency=412.3us"),
    ("agent", "Skipping remote check since it is managed automatically: check=serfHealth"),
)
MEMBERLIST, SERF = "agent.client.memberlist.lan", "agent.client.serf.lan"


def period_of(node: str) -> Iterator[tuple[float, str, str]]:
    """Yield the second, logger and message of one period's lines, in no order."""
    silence = PAUSE if node == PAUSED else 0
    for index in range(LINES_PER_PERIOD - 5):
        second = silence + (PERIOD - silence) * index / LINES_PER_PERIOD
        yield second, *NOISE[index % len(NOISE)]
    if node == PAUSED:
        yield PAUSE, MEMBERLIST, "memberlist: Refuting a suspect message (from: n1)"
        for second in (20, 50, 80, 110):
            yield second, MEMBERLIST, "memberlist: Stream connection from=10.0.0.1:40112"
        return
    error = f"read tcp 10.0.0.{node[1]}:40112->10.0.0.4:8301: i/o timeout"
    yield 2, MEMBERLIST, f"memberlist: Failed fallback TCP ping: {error}"
    yield 2, MEMBERLIST, f"memberlist: Suspect {PAUSED} has failed, no acks received"
    expired = "suspect timeout reached (2 peer confirmations)"
    yield 6, MEMBERLIST, f"memberlist: Marking {PAUSED} as failed, {expired}"
    yield 6, SERF, f"serf: EventMemberFailed: {PAUSED} 10.0.0.4"
    yield PAUSE + 0.2, SERF, f"serf: EventMemberJoin: {PAUSED} 10.0.0.4"


def week_of_pauses(pauses: int = 2016) -> dict[str, str]:
    """Return the gossip lines of each node, for a VM that is paused every five minutes."""
    texts = {}
    for node in NODES:
        lines = sorted(one for one in period_of(node) if one[1] in (MEMBERLIST, SERF))
        texts[f"{node}.log"] = "\n".join(
            f"{rfc3339(START + 300 * pause + second)} [INFO]  {logger}: {message}"
            for pause in range(pauses)
            for second, logger, message in lines
            if "fallback" not in message
        )
    return texts


def template_of(node: str, form: str) -> str:
    """Return one period's lines, with the placeholders `<0>` and `<1>` for its two minutes."""
    lines = []
    for second, logger, message in sorted(period_of(node), key=lambda line: line[0]):
        time = f"<{int(second // 60)}>:{second % 60:06.3f}Z"
        fields = {"@level": "info", "@message": message, "@module": logger, "@timestamp": time}
        is_json = form == "json"
        lines.append(json.dumps(fields) if is_json else f"{time} [INFO]  {logger}: {message}")
    return "\n".join(lines) + "\n"


def write_logs(directory: Path, size: int, form: str) -> list[Path]:
    """Write about `size` bytes of logs, and return the files."""
    templates = {directory / f"{node}.log": template_of(node, form) for node in NODES}
    stamps = len(NODES) * LINES_PER_PERIOD * (len("2024-03-01T10:00") - len("<0>"))
    periods = size // (sum(map(len, templates.values())) + stamps) + 1
    for path, template in templates.items():
        with path.open("w", encoding="utf-8") as file:
            for start in range(START, START + periods * PERIOD, PERIOD):
                first, second = rfc3339(start)[:16], rfc3339(start + 60)[:16]
                file.write(template.replace("<0>", first).replace("<1>", second))
    return list(templates)


def measure(command: list[str], output: Path) -> tuple[float, float]:
    """Run a command, and return its CPU seconds and peak memory in MB."""
    # With its output on /dev/null, GNU grep would stop at the first match.
    with output.open("wb") as file, subprocess.Popen(command, stdout=file) as process:
        _, status, usage = os.wait4(process.pid, 0)
        process.returncode = os.waitstatus_to_exitcode(status)
    if process.returncode:
        sys.exit(f"{command[0]} failed with status {process.returncode}")
    return usage.ru_utime + usage.ru_stime, usage.ru_maxrss * 1024 / 1e6


def main() -> None:
    """Run the benchmark, and exit with status 1 if a target is missed."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--megabytes", type=int, default=1000)
    parser.add_argument("--format", choices=("text", "json"), default="text")
    arguments = parser.parse_args()
    with tempfile.TemporaryDirectory() as name:
        files = write_logs(Path(name), arguments.megabytes * 10**6, arguments.format)
        size, output = sum(file.stat().st_size for file in files), Path(name, "output")
        paths = list(map(str, files))
        grep = min(measure(["grep", "-c", "memberlist", *paths], output)[0] for _ in range(3))
        command = [sys.executable, "-m", "swimnomad", "diagnose", "--json", "-", *paths]
        seconds, megabytes = measure(command, output)
        result = json.loads(output.read_bytes())
    causes = {(finding["cause"], *finding["nodes"]) for finding in result["findings"]}
    print(f"{size / 1e6:,.0f} MB, {result['lines']:,} lines, {result['gossip_lines']:,} of gossip")
    print(f"grep -c memberlist  {grep:.2f} s")
    print(f"swimnomad diagnose  {seconds:.2f} s, {seconds / grep:.1f} times as long (target 20)")
    print(f"peak memory         {megabytes:.0f} MB (target {MEGABYTES_MAX})")
    print(f"causes found        {', '.join(map(' '.join, sorted(causes)))}")
    is_right = causes == {("pause", PAUSED)}
    sys.exit(0 if is_right and seconds <= RATIO_MAX * grep and megabytes < MEGABYTES_MAX else 1)


if __name__ == "__main__":
    main()
