"""Commands that contact an agent over HTTPS."""

import os
import ssl
from pathlib import Path

import pytest

from swimnomad.live.tls.authority import CertificateRole
from swimnomad.live.tls.contexts import AgentTls
from tests.cli.cli_support import CommandLine, fake_agent, recorded
from tests.live.tls.pki import EXPIRED, Pki

REPLIES = {
    "GET /v1/agent/members": recorded("members"),
    "PUT /v1/agent/join": recorded("members"),
}
NAME = "server.global.nomad"
"""The name in the test agents' certificate, which does not include their address."""


@pytest.fixture
def swimnomad(capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch) -> CommandLine:
    return CommandLine(capsys, monkeypatch)


@pytest.fixture
def pki(tmp_path: Path) -> Pki:
    return Pki(tmp_path)


def serving(pki: Pki, **tls: bool) -> ssl.SSLContext:
    context = AgentTls(pki.config(pki.issue(), **tls)).http.context
    assert context is not None
    return context


@pytest.fixture(autouse=True)
def no_system_certificates(monkeypatch: pytest.MonkeyPatch) -> None:
    """Skip the system's CA bundle, which takes longer to load than a test takes to run."""
    monkeypatch.setenv("SSL_CERT_FILE", os.devnull)


def test_flags_set_the_ca_and_server_name(swimnomad: CommandLine, pki: Pki) -> None:
    with fake_agent(REPLIES, serving(pki)) as agent:
        line = ["members", "--address", agent.address, "-ca-cert", pki.ca]
        assert swimnomad(*line, "-tls-server-name", NAME).status == 0


def test_environment_sets_the_ca_and_server_name(swimnomad: CommandLine, pki: Pki) -> None:
    files = pki.issue(CertificateRole.CLI)
    with fake_agent(REPLIES, serving(pki, verify_https_client=True)) as agent:
        for name, value in (
            ("ADDR", agent.address),
            ("CACERT", pki.ca),
            ("CLIENT_CERT", files.certificate),
            ("CLIENT_KEY", files.key),
            ("TLS_SERVER_NAME", NAME),
        ):
            swimnomad.environment.setenv(f"NOMAD_{name}", value)
        assert swimnomad("members").status == 0


def test_skipping_verification_accepts_any_certificate(swimnomad: CommandLine, pki: Pki) -> None:
    with fake_agent(REPLIES, serving(pki)) as agent:
        line = ["members", "--address", agent.address]
        assert swimnomad(*line, "--tls-skip-verify").status == 0
        for value, status in (("1", 0), ("true", 0), ("", 1)):
            swimnomad.environment.setenv("NOMAD_SKIP_VERIFY", value)
            assert swimnomad(*line).status == status


def test_unknown_ca_error_names_the_flag(swimnomad: CommandLine, pki: Pki) -> None:
    with fake_agent(REPLIES, serving(pki)) as agent:
        outcome = swimnomad("members", "--address", agent.address)
    assert outcome.status == 1
    outcome.assert_one_line(agent.address, "signed by an unknown authority", "--ca-cert")


def test_wrong_server_name_error_names_the_flag(swimnomad: CommandLine, pki: Pki) -> None:
    with fake_agent(REPLIES, serving(pki)) as agent:
        line = ["members", "--address", agent.address, "--ca-cert", pki.ca]
        outcome = swimnomad(*line)
        outcome.assert_one_line("not valid for the name 127.0.77.1", "--tls-server-name")
        outcome = swimnomad(*line, "--tls-server-name", "server.eu.nomad")
        outcome.assert_one_line("not valid for the name server.eu.nomad", "--tls-server-name")


def test_missing_client_certificate_error_names_the_flag(swimnomad: CommandLine, pki: Pki) -> None:
    with fake_agent(REPLIES, serving(pki, verify_https_client=True)) as agent:
        tls = ["--address", agent.address, "--ca-cert", pki.ca, "--tls-server-name", NAME]
        outcome = swimnomad("members", *tls)
        assert outcome.status == 1
        outcome.assert_one_line("requires a client certificate", "--client-cert")
        outcome = swimnomad("join", "127.0.0.1", *tls)
        assert outcome.status == 1
        # The agent never read the request, so the outcome is not indeterminate.
        outcome.assert_refusal("requires a client certificate")
        old = pki.issue(CertificateRole.CLI, validity=EXPIRED)
        shown = ["--client-cert", old.certificate, "--client-key", old.key]
        swimnomad("members", *tls, *shown).assert_one_line(
            "reports that our certificate has expired"
        )
        assert agent.requests == []


def test_plain_http_agent_is_reported(swimnomad: CommandLine) -> None:
    with fake_agent(REPLIES) as agent:
        outcome = swimnomad("members", "--address", agent.address.replace("http", "https"))
    assert outcome.status == 1
    outcome.assert_one_line("the peer does not speak TLS", "http://")


def test_unusable_tls_files_are_usage_errors(
    swimnomad: CommandLine, pki: Pki, tmp_path: Path
) -> None:
    junk, gone = tmp_path / "junk.pem", str(tmp_path / "gone.pem")
    junk.write_text("junk")
    cli, other = pki.issue(CertificateRole.CLI), pki.issue(CertificateRole.CLIENT)
    pair = ["--client-cert", cli.certificate, "--client-key"]
    for words, expected in (
        (["--ca-cert", gone], "--ca-cert: cannot read " + gone),
        (["--ca-cert", str(junk)], "contains no PEM certificate"),
        (["--client-cert", cli.certificate], "--client-cert requires --client-key"),
        (["--client-key", cli.key], "--client-key requires --client-cert"),
        ([*pair, gone], "--client-key: cannot read " + gone),
        ([*pair, other.key], "the key does not match the certificate"),
        ([*pair, str(junk)], "expected a PEM certificate"),
        (["--tls-server-name", "a..b"], "--tls-server-name: expected a name such as"),
    ):
        outcome = swimnomad("members", "--address", "https://127.0.77.1:9", *words)
        outcome.assert_usage_error(expected)


def test_tls_options_are_ignored_for_http(swimnomad: CommandLine, tmp_path: Path) -> None:
    with fake_agent(REPLIES) as agent:
        gone = str(tmp_path / "gone.pem")
        assert swimnomad("members", "--address", agent.address, "--ca-cert", gone).status == 0
