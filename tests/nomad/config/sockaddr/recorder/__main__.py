"""Regenerate `tests/vectors/sockaddr.json`: go-sockaddr's output on synthetic hosts.

Needs root, Go and iproute2: `python -m tests.nomad.config.sockaddr.recorder`. Each host is an
isolated network namespace. Go 1.19 (`GO=/usr/lib/go-1.19/bin/go`) prints interface flags as Nomad
1.0.4 does; later versions add `running`.
"""

import json
import os
import subprocess
import tempfile
from pathlib import Path
from typing import Any

from tests.nomad.config.sockaddr.recorder.templates import all_templates

HERE = Path(__file__).parent
VECTORS = Path(__file__).parents[4] / "vectors" / "sockaddr.json"

HOSTS = {
    "server": """
        ip link add eth0 address 02:00:00:00:00:10 type veth peer name far0
        ip link set far0 address 02:00:00:00:00:f0
        ip link add eth1 address 02:00:00:00:00:11 type veth peer name far1
        ip link set far1 address 02:00:00:00:00:f1
        ip link add docker0 address 02:00:00:00:00:12 type bridge
        ip tuntap add dev tun0 mode tun
        ip link set lo up
        ip link set eth0 up; ip link set eth1 up; ip link set docker0 up
        ip addr add 172.17.0.1/16 dev docker0
        ip addr add 11.22.33.44/27 dev eth1
        ip addr add 10.20.0.5/16 dev eth0
        ip addr add 10.20.9.9/32 dev eth0
        ip addr add 192.168.7.3 peer 192.168.7.4/32 dev tun0
        ip addr add 2a01:4f8::7/64 dev eth1 nodad
        ip addr add fd12:3456::5/48 dev eth0 nodad
        ip route add default via 10.20.0.1 metric 50
        ip route add default via 11.22.33.33 metric 10
    """,
    "desk": """
        ip link add wlan0 address 02:00:00:00:00:20 type veth peer name far0
        ip link set far0 address 02:00:00:00:00:f0
        ip link set lo up
        ip link set wlan0 up
        ip addr add 100.64.3.4/10 dev wlan0
        ip addr add 169.254.8.8/16 dev wlan0
        ip addr add 192.168.1.23/24 dev wlan0
        ip route add default via 192.168.1.1
    """,
    "bare": "ip link set lo up",
}
"""Host name -> commands that set up its network."""


def run(program: Path, commands: str, *tasks: str, given: str = "") -> list[Any]:
    """Run the Go program on a host and return its output for each task."""
    script = "\n".join([commands, *(f"{program} {task} || exit 1" for task in tasks)])
    command = ["unshare", "--net", "sh", "-c", script]
    done = subprocess.run(command, input=given, capture_output=True, text=True, check=True)
    return [json.loads(line) for line in done.stdout.splitlines()]


def record(program: Path, commands: str, templates: list[str]) -> tuple[Any, list[Any]]:
    """Return a host and its results; each is a string or `{"error": …}`."""
    while True:
        tasks = ("host", "eval", "host")
        host, answers, later = run(program, commands, *tasks, given=json.dumps(templates))
        if host == later:  # wait for address assignment to finish
            return host, [{"error": cut(reason)} if reason else text for _, text, reason in answers]


def cut(reason: str) -> str:
    """Strip the template text from the start of an error message."""
    return reason.partition(" template: sockaddr.Parse:")[2] or reason


def main() -> None:
    """Build the program, run it on every host and write the file."""
    templates = all_templates()
    with tempfile.TemporaryDirectory() as folder:
        program = Path(folder) / "recorder"
        go = os.environ.get("GO", "go")
        build = [go, "build", "-buildvcs=false", "-o", str(program), "."]
        subprocess.run(build, cwd=HERE, check=True)
        (rfcs,) = run(program, "", "rfcs")
        found = {name: record(program, commands, templates) for name, commands in HOSTS.items()}
    parts = {
        "rfcs": rfcs,
        "hosts": {name: host for name, (host, _) in found.items()},
        "answers": [
            [text, *answers]
            for text, *answers in zip(templates, *(found[name][1] for name in HOSTS), strict=True)
        ],
    }
    VECTORS.write_text(as_lines(parts))


def as_lines(parts: dict[str, Any]) -> str:
    """Format JSON with one entry per line, to keep diffs readable."""
    texts = []
    for name, part in parts.items():
        is_list = isinstance(part, list)
        rows = part if is_list else [f"{json.dumps(key)}: {json.dumps(part[key])}" for key in part]
        lines = ",\n".join(json.dumps(row, ensure_ascii=False) if is_list else row for row in rows)
        texts.append(f"{json.dumps(name)}: {'[{'[not is_list]}\n{lines}\n{']}'[not is_list]}")
    return "{\n" + ",\n".join(texts) + "\n}\n"


if __name__ == "__main__":
    main()
