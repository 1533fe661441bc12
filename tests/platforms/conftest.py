"""Run Python with the features of another platform hidden from swimnomad.

The missing modules and attributes are those that typeshed, as bundled with mypy, declares for Linux
but not for that platform. `disguise/sitecustomize.py` hides them, and adds these differences:

- Both: no /proc or /sys.
- macOS: 127.0.0.1 is the only loopback address.
- Windows: no /dev; cp1252 and CRLF by default; reserved file names are rejected; open files cannot
  be replaced or deleted; directories cannot be opened.
"""

import ast
import importlib.util
import json
import os
import shlex
import subprocess
import sys
from pathlib import Path
from types import SimpleNamespace

import pytest

from swimnomad.live.hosts.isolation import sandboxed

TYPESHED = Path(importlib.util.find_spec("mypy").origin).parent / "typeshed" / "stdlib"
MODULES = """errno fcntl grp mmap os posix pty pwd readline resource select signal socket sys syslog
termios time tty"""


def declared(body, platform):
    """Yield the names that a stub's statements declare for a platform."""
    for node in body:
        match node:
            case ast.If():
                scope = {"sys": SimpleNamespace(platform=platform, version_info=sys.version_info)}
                is_true = eval(ast.unparse(node.test), scope)
                yield from declared(node.body if is_true else node.orelse, platform)
            case ast.FunctionDef(name=name) | ast.ClassDef(name=name):
                yield name
            case ast.AnnAssign(target=ast.Name(name)) | ast.Assign(targets=[ast.Name(name)]):
                yield name
            case ast.ImportFrom(names=names):
                yield from (one.asname for one in names if one.asname)


def missing_on(platform):
    """Return the missing names of each module; None if the whole module is missing."""
    missing = {}
    for module in MODULES.split():
        stub = TYPESHED / f"{module}.pyi"
        stub = stub if stub.exists() else TYPESHED / module / "__init__.pyi"
        body = ast.parse(stub.read_text(encoding="utf-8")).body
        here, there = (
            {name for name in declared(body, one) if not name.startswith("_")}
            for one in ("linux", platform)
        )
        missing[module] = sorted(here - there) if there else None
    return missing


class Machine:
    """Runs commands on an emulated platform, in a temporary directory."""

    def __init__(self, disguise, directory):
        self.directory = directory
        self.environment = {
            **os.environ,
            "DOCKER_HOST": f"unix://{directory}/no-engine",
            "DISGUISE": str(disguise),
            "PYTHONPATH": str(Path(__file__).parent / "disguise"),
            "XDG_CACHE_HOME": str(directory / "cache"),
            "XDG_STATE_HOME": str(directory / "state"),
        }

    def start(self, *words, program=(sys.executable,)):
        return subprocess.Popen(
            [*program, *map(str, words)],
            cwd=self.directory,
            env=self.environment,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
        )

    def python(self, *words, status=0, given=b"", **options):
        """Return the output of a program that exits with `status`, decoded strictly as UTF-8."""
        with self.start(*words, **options) as process:
            try:
                out, err = process.communicate(given, timeout=180)
            finally:
                process.kill()
        text = (out + err).decode()
        assert process.returncode == status, text
        assert "Traceback" not in text, text
        return text

    def swimnomad(self, *words, **options):
        return self.python("-m", "swimnomad", *words, **options)

    def shell(self, script, **options):
        """Run commands in their own network and PID namespaces, where fixed ports are free."""
        command = f'swimnomad() {{ {shlex.quote(sys.executable)} -m swimnomad "$@"; }}'
        script = f'PATH="$PATH:/usr/sbin:/sbin"; ip link set lo up; {command}; {script}'
        return self.python(script, program=sandboxed("sh", "-ec"), **options)


@pytest.fixture(scope="session")
def disguises(tmp_path_factory):
    paths = {}
    for platform in ("darwin", "win32"):
        paths[platform] = tmp_path_factory.mktemp(platform) / "disguise.json"
        paths[platform].write_text(
            json.dumps({"platform": platform, "missing": missing_on(platform)})
        )
    return paths


@pytest.fixture
def macos(disguises, tmp_path):
    return Machine(disguises["darwin"], tmp_path)


@pytest.fixture
def windows(disguises, tmp_path):
    return Machine(disguises["win32"], tmp_path)


@pytest.fixture(params=["macos", "windows"])
def machine(request):
    return request.getfixturevalue(request.param)
