"""What a run of a program must not leave behind."""

import os
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from swimnomad.base.redaction import KnownSecrets, redact
from tests.apps.support import HOSTS, program, scenario_file

pytestmark = [pytest.mark.live, pytest.mark.usefixtures("workspace")]
LEAKS = """
    import os, socket, time, urllib.parse
    words = urllib.parse.urlsplit(os.environ["CACHE"]).password + " " + os.environ["PW"]
    socket.socket(type=socket.SOCK_DGRAM).sendto(f"HELLO {words}".encode(), ("node-1", 9))
    print("sent", words)
    time.sleep(0.1)
    raise ConnectionError(words)
"""


@pytest.mark.parametrize("backend", ["sim", HOSTS])
def test_secrets_from_env_are_in_no_result_or_record(cli, backend):
    env = {"CACHE": "redis://:hush-one@cache", "PW": "hush-{name}"}
    path = scenario_file({"nodes": 2, "program": program(LEAKS, env=env, test=True)})
    done = cli("run", str(path), "--allow-commands", "--on", backend, "--report=out", "--json=-")
    record = Path("out/record.jsonl").read_text()
    assert "hush" not in done.out + done.err
    assert not [file for file in Path("out").rglob("*.*") if "hush-" in file.read_text()]
    assert "ConnectionError: <redacted> <redacted>" in done.out
    assert backend == "hosts" or "HELLO <redacted> <redacted>" in record


@pytest.mark.parametrize(
    ("variables", "text", "shown"),
    [
        ({"DB": "postgres://shop:a%40bcd@db"}, "shop a@bcd", "shop <redacted>"),
        ({"DB": "host=db password=abcd"}, "db abcd", "db <redacted>"),
        ({"PRIVATE_KEY": "line-1\nline-2"}, "line-2", "<redacted>"),
        ({"API_TOKEN": "ab" * 500}, "ab" * 32, "<redacted>"),
        ({"LOCK_KEY": "lease", "MAIL_KEY": "x" * 16}, "lease " + "x" * 16, "lease <redacted>"),
        ({"PW": "blue heron"}, "password=blue heron", "password=<redacted> <redacted>"),
        ({"USE_AUTH": "true", "TOKEN_TTL": "3600"}, "true 3600", "true 3600"),
    ],
)
def test_known_secret_is_masked_without_its_name(variables, text, shown):
    by_patterns = redact(text)
    secrets = KnownSecrets(variables)
    assert redact(text) == shown
    del secrets
    assert redact(text) == by_patterns


@pytest.mark.parametrize(
    ("command", "sent"),
    [(["run"], signal.SIGTERM), (["run", "--seeds=1..2", "--jobs=2"], signal.SIGINT)],
)
def test_signal_leaves_no_temporary_directory(tmp_path, command, sent):
    (temporary := tmp_path / "temporary").mkdir()
    os.mkfifo("started")
    source = "import time\nopen('started', 'w').close()\nwhile True: time.sleep(0.001)"
    path = scenario_file({"nodes": 1, "program": program(source)}, duration="24h")
    words = [sys.executable, "-m", "swimnomad", *command, str(path), "--allow-commands"]
    with subprocess.Popen(words, env={**os.environ, "TMPDIR": str(temporary)}) as process:
        try:
            Path("started").read_bytes()
            assert list(temporary.glob("swimnomad-*"))
        finally:
            process.send_signal(sent)
    assert not list(temporary.glob("swimnomad-*"))
