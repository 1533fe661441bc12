"""Transcripts of every help page and of typical errors.

`python -m tests.cli.transcripts` saves them in `golden/`.
"""

import io
import os
import shlex
import socket
import tempfile
from collections.abc import Iterable, Iterator
from contextlib import chdir, redirect_stderr, redirect_stdout
from pathlib import Path
from unittest import mock

import click

from swimnomad.cli import main
from swimnomad.cli.root import CONTEXT, root

GOLDEN = Path(__file__).parent / "golden"
UNREACHABLE = "127.0.0.1:PORT"
"""Placeholder for a loopback address that refuses connections."""

FILES = {
    "syntax.yaml": "cluster: {nodes: 3\nsteps: []\n",
    "unknown-key.yaml": "cluster: {nodse: 3}\nsteps:\n  - kill: node-1\n",
    "unknown-step.yaml": "cluster: {nodes: 3}\nsteps:\n  - kil: node-1\n",
    "unknown-node.yaml": "cluster: {nodes: 3}\nsteps:\n  - kill: node-9\n",
    "no-unit.yaml": "cluster: {nodes: 3}\nsteps:\n  - {after: 5, kill: node-1}\n",
    "no-nodes.yaml": "cluster: {nodes: 0}\nsteps:\n  - kill: node-1\n",
    "syntax.hcl": "server {\n  enabled = true\n",
    "unknown-key.hcl": "server {\n  enabeld = true\n}\n",
    "wrong-type.hcl": 'server {\n  enabled = true\n}\nports {\n  http = "many"\n}\n',
    "notes.txt": "Not a journal, a record or a snapshot.\n",
}
ERRORS = (
    # Invalid usage
    "membres",
    "members --adress http://127.0.0.1:4646",
    "members --address localhost",
    "monitor --level wran",
    "join",
    "keygen extra",
    "run kill-one --seed x",
    "run kill-one --seeds 5..4",
    "run kill-one --seed 1 --seeds 1..2",
    "run kill-one --on simm",
    "run kill-one --open",
    "compare kill-one --on live",
    "cluster up --nodes 0",
    "cluster up --profile fast",
    "faults set slow",
    "faults set slow --loss 120%",
    "keyring install secret",
    "tls cert create",
    "sweep kill-one",
    "tune --members 50",
    "tune --members 50 --false-positives often",
    # Missing or unsuitable files
    "run missing.yaml",
    "run kill-on",
    "run kill-one --json out/result.json",
    "scenarios copy kill-one notes.txt",
    "agent --config missing.hcl",
    "report missing.jsonl",
    "report notes.txt",
    "replay notes.txt --node node-1",
    "measure --ping notes.txt",
    "operator snapshot inspect notes.txt",
    "tls cert create --server",
    # Invalid scenarios
    *(f"run {name}" for name in FILES if name.endswith(".yaml")),
    # Invalid agent configuration
    *(f"agent --config {name}" for name in FILES if name.endswith(".hcl")),
    "agent",
    "agent --server --encrypt secret",
    "agent --server --data-dir relative",
    # Unreachable agent
    f"members --address http://{UNREACHABLE}",
    f"leave --address http://{UNREACHABLE}",
    f"record --address http://{UNREACHABLE}",
)


def _command_names(group: click.Group, prefix: str = "") -> Iterator[str]:
    """Yield the full name of every command below a group."""
    context = click.Context(group, **CONTEXT)
    for name in group.list_commands(context):
        yield prefix + name
        if isinstance(below := group.get_command(context, name), click.Group):
            yield from _command_names(below, f"{prefix}{name} ")


def help_pages() -> str:
    """Return the transcript of `--help` for every command and subcommand."""
    names = sorted(_command_names(root))
    return _transcript(["--help", *(f"{name} --help" for name in names)], succeeds=True)


def errors() -> str:
    """Return the transcript of the command lines in `ERRORS`."""
    with tempfile.TemporaryDirectory() as directory, chdir(directory), socket.socket() as reserved:
        for name, text in FILES.items():
            Path(name).write_text(text)
        # Bound but not listening: connections are refused, and no other process can take the port.
        reserved.bind(("127.0.0.1", 0))
        address = f"127.0.0.1:{reserved.getsockname()[1]}"
        lines = [line.replace(UNREACHABLE, address) for line in ERRORS]
        return _transcript(lines, succeeds=False).replace(address, UNREACHABLE)


TRANSCRIPTS = {"help.txt": help_pages, "errors.txt": errors}


def _transcript(lines: Iterable[str], *, succeeds: bool) -> str:
    environment = {key: value for key, value in os.environ.items() if not key.startswith("NOMAD_")}
    entries = []
    with mock.patch.dict(os.environ, environment | {"COLUMNS": "100"}, clear=True):
        for line in lines:
            output = io.StringIO()
            with redirect_stdout(output), redirect_stderr(output):
                status = main(shlex.split(line))
            assert (status == 0) == succeeds, f"{line}: exit status {status}"
            footer = f"[exit status {status}]\n" if status else ""
            entries.append(f"$ swimnomad {line}\n{output.getvalue()}{footer}")
    return "\n".join(entries)


if __name__ == "__main__":
    for file_name, transcribe in TRANSCRIPTS.items():
        (GOLDEN / file_name).write_text(transcribe(), encoding="utf-8")
