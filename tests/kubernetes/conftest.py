"""Fixtures that put a fake kubectl first on PATH. None applies to a test that does not ask."""

import logging
import os
from contextlib import ExitStack

import pytest

from swimnomad.clusters.places import kubernetes
from swimnomad.clusters.state import reader
from swimnomad.scenario.backends.attach.like import read_likeness
from swimnomad.tools.diagnose.state import assessment
from tests.cli.cli_support import CommandLine
from tests.kubernetes.fake_cluster import FakeKubectl


@pytest.fixture
def kubectl(monkeypatch, tmp_path):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("PATH", str(tmp_path / "fake"), prepend=os.pathsep)
    monkeypatch.setenv("KUBECONFIG", "fake")  # A relative path must outlast a change of directory.
    for name in [name for name in os.environ if name.startswith("CONSUL_")]:
        monkeypatch.delenv(name)
    for module in (reader, kubernetes):
        monkeypatch.setattr(module, "INTERVAL", 0.0)
    monkeypatch.setattr(assessment, "WATCH_TIME", 0.0)
    # No test uses TLS, and each HTTP client would spend 40 ms on the public CAs.
    monkeypatch.setattr("ssl.SSLContext.load_verify_locations", lambda *_: None)
    with ExitStack() as stack:
        fake = FakeKubectl(tmp_path / "fake", stack)
        yield fake
    assert fake.running_port_forwards() == []


@pytest.fixture
def swimnomad(kubectl, capsys, monkeypatch):
    # A user gets warnings on standard error, but pytest would capture them.
    monkeypatch.setattr(logging.getLogger("swimnomad"), "handlers", [logging.lastResort])
    return CommandLine(capsys, monkeypatch)


@pytest.fixture
def diagnosis_of(kubectl, swimnomad):
    def diagnose(namespace):
        kubectl.serve(namespace)
        outcome = swimnomad("diagnose", "--attach", "k8s:prod", "--json", "-")
        assert outcome.status == 0, outcome.err
        return outcome.json()

    return diagnose


@pytest.fixture
def likeness_of(kubectl):
    def read(namespace, workload=""):
        kubectl.serve(namespace)
        return read_likeness(f"k8s:prod/{workload}" if workload else "k8s:prod")

    return read
