import os
import sys
from datetime import UTC, datetime
from functools import partial
from pathlib import Path

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey

from swimnomad import Simulation
from swimnomad.features.apps.sim.program.template import close_templates
from tests.cli.cli_support import CommandLine


@pytest.fixture(autouse=True)
def without_templates():
    """End the interpreters that a test's programs were forked from."""
    yield
    close_templates()


@pytest.fixture
def workspace(monkeypatch, tmp_path):
    """An empty working directory, with this interpreter's commands first on the PATH."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("PATH", str(Path(sys.executable).parent), prepend=os.pathsep)


@pytest.fixture
def cli(capsys, monkeypatch):
    return CommandLine(capsys, monkeypatch)


@pytest.fixture(params=["asyncio", "trio"])
def library(request):
    return request.param


@pytest.fixture
def simulate(library):
    return partial(Simulation, app_loop=library)


@pytest.fixture
def pem(tmp_path):
    """A key and certificate for `server`. Unlike ECDSA's, its signatures have a fixed length."""
    key, name = Ed25519PrivateKey.generate(), x509.Name.from_rfc4514_string("CN=server")
    valid = datetime(2020, 1, 1, tzinfo=UTC), datetime(2120, 1, 1, tzinfo=UTC)
    certificate = (
        x509.CertificateBuilder(name, name, key.public_key(), 1, *valid)
        .add_extension(x509.SubjectAlternativeName([x509.DNSName("server")]), critical=False)
        .sign(key, None)
    )
    encoding, pkcs8 = serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8
    path = tmp_path / "server.pem"
    private = key.private_bytes(encoding, pkcs8, serialization.NoEncryption())
    path.write_bytes(private + certificate.public_bytes(encoding))
    return str(path)
