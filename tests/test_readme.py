"""The README's shell sessions work, in order and in one directory, and print what they show.

The commands in its table run at their place, and must succeed.
In the shown output, `…` stands for any text. `doc_examples` checks the `console` blocks in full.
"""

import os
import re
import subprocess
import sys
import time
import tomllib
from pathlib import Path

import pytest

import swimnomad
from swimnomad.cli.root import root
from swimnomad.live.hosts.isolation import sandboxed
from tests.doc_examples import ROOT, save_files

README = (ROOT / "README.md").read_text()
BLOCK = r"^```(?:shell-session|console)\n((?s:.*?))^```"
ROW = r"^\|.*\| `((?:swimnomad|curl) .+)` \|$"
SESSIONS = "".join(
    block or f"$ {row}\n…\n" for block, row in re.findall(f"{BLOCK}|{ROW}", README, re.M)
)
COMMANDS = re.findall(r"^\$ (.+)\n((?:(?!\$ ).*\n)*)", SESSIONS, re.M)


def matches(shown, output):
    shown = re.sub(r"(?<=simulated in ).+", "…", shown)
    parts = (re.escape(" ".join(part.split())) for part in shown.split("…"))
    return re.fullmatch(".*".join(parts), " ".join(output.split())) is not None


def run_sessions():
    """Run every command. In place of a `sleep`, repeat the next command until it matches."""
    patience = 0
    for command, shown in COMMANDS:
        if command.startswith("sleep "):
            patience = 120
            continue
        deadline, patience = time.monotonic() + patience, 0
        while True:
            done = subprocess.run(command, shell=True, capture_output=True, text=True, check=False)
            if matches(shown, done.stdout):
                break
            assert time.monotonic() < deadline, f"{command}\n{done.stdout}{done.stderr}"
        assert done.returncode == (1 if " explore " in command else 0), command + done.stderr


@pytest.mark.long
@pytest.mark.real_clock
@pytest.mark.needs("namespaces", "ip", "curl", "jq")
def test_command_output_matches_the_readme(tmp_path):
    save_files("README.md", tmp_path)
    (tmp_path / "examples").symlink_to(ROOT / "examples")
    script = f"ip link set lo up && {sys.executable} -m {__name__}"
    path = f"{Path(sys.executable).parent}{os.pathsep}{os.environ['PATH']}"
    variables = {"PATH": path, "PYTHONPATH": str(ROOT), "HOME": str(tmp_path), "LANG": "C.UTF-8"}
    command = sandboxed("env", "-i", *map("=".join, variables.items()), "sh", "-c", script)
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, timeout=900)
    assert done.returncode == 0, done.stderr


def test_readme_help_and_metadata_share_one_description():
    description = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]["description"]
    assert README.splitlines()[2] == f"{description}."
    assert root.help.startswith(description)
    assert swimnomad.__doc__.startswith(description)


if __name__ == "__main__":
    run_sessions()
