"""Downloads, builds and runs the tests of Nomad's Go package `api`, with our agent as `nomad`."""

import json
import os
import re
import shlex
import subprocess
import sys
from pathlib import Path

from swimnomad.live.hosts.isolation import sandboxed

MODULE = "github.com/hashicorp/nomad/api@v0.0.0-20210223222946-149b150fb2d8"
"""The package version from Nomad 1.0.4 (MPL 2.0), kept in Go's module cache."""
CHECKSUM = "h1:Yo0JMLg2d6BQhu4Y5mBKq6nQwkSD52jb6r58mY5TQ8I="
"""Module checksum. It includes go.sum, so it also pins the dependencies."""

# Like Nomad, an agent advertises a loopback address only if configured to.
CONFIG = {
    "bind_addr": "127.0.0.1",
    "advertise": dict.fromkeys(("http", "rpc", "serf"), "127.0.0.1"),
}
WRAPPER = """#!/bin/sh
if [ "$1" = agent ]; then set -- "$@" -config {config} --fake-jobs; fi
exec {python} -m swimnomad "$@"
"""

# The tests use ports 8000 to 8999 and resolve a host name, so each gets a
# loopback-only network. The PID namespace kills agents left by a failed test.
# The sandbox resets PATH, so prepend the `nomad` wrapper's directory inside it.
ISOLATED = sandboxed("sh", "-c", 'ip link set lo up && PATH="$PWD:$PATH" exec "$@"', "sh")


class ApiSuite:
    """The compiled tests and the `nomad` wrapper, in their own directory."""

    def __init__(self, folder: Path) -> None:
        module = json.loads(_go(folder, "mod", "download", "-json", MODULE))
        assert module["Sum"] == CHECKSUM
        self._folder, self._source = folder, Path(module["Dir"])
        self._program = folder / "api.test"
        # Namespaces became open source in 1.0, but their tests kept the Enterprise tag.
        _go(self._source, "test", "-c", "-vet=off", "-tags=ent", "-o", str(self._program))
        config, wrapper = folder / "loopback.json", folder / "nomad"
        config.write_text(json.dumps(CONFIG))
        wrapper.write_text(
            WRAPPER.format(config=shlex.quote(str(config)), python=shlex.quote(sys.executable))
        )
        wrapper.chmod(0o755)

    def tests_of(self, subject: str) -> list[str]:
        """The names of the tests in SUBJECT_test.go."""
        source = (self._source / f"{subject}_test.go").read_text()
        return re.findall(r"^func (Test\w+)\(", source, re.MULTILINE)

    def run(self, name: str) -> str:
        """Run one test; return its output if it failed or was skipped, else an empty string."""
        inherited = {
            key: value for key, value in os.environ.items() if not key.startswith("NOMAD_")
        }
        environment = inherited | {
            "TMPDIR": str(self._folder),
            "CI": "1",  # The suite's setting for slow machines, which quadruples its timeouts.
        }
        done = subprocess.run(
            [*ISOLATED, self._program, "-test.v", "-test.timeout=2m", f"-test.run=^{name}$"],
            cwd=self._folder,
            env=environment,
            capture_output=True,
            text=True,
        )
        if done.returncode == 0 and f"--- PASS: {name} " in done.stdout:
            return ""
        return f"{name} did not pass:\n{done.stdout}{done.stderr}"


def _go(folder: Path, *arguments: str) -> str:
    done = subprocess.run(["go", *arguments], cwd=folder, capture_output=True, text=True)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout
