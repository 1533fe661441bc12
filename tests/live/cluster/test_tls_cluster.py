"""A cluster with mutual TLS on RPC and HTTP: accepted and rejected peers, and log messages."""

import ssl
from pathlib import Path

import msgspec
import pytest
import trio

from swimnomad.errors import ConfigError
from swimnomad.live.tls.authority import CertificateRole
from swimnomad.nomad.config.agent import AgentConfig
from swimnomad.nomad.config.blocks import TlsConfig
from tests.live.live_support import until
from tests.live.rpc_clusters import (
    Logged,
    client_config,
    get,
    logged_agent,
    pool_of,
    server_config,
)
from tests.live.tls.pki import EXPIRED, Files, Pki, user_context

pytestmark = pytest.mark.live

LIMIT = 40.0
STRICT = {"verify_server_hostname": True}


@pytest.fixture
def pki(tmp_path: Path) -> Pki:
    return Pki(tmp_path)


def block(pki: Pki, files: Files, **changes: object) -> TlsConfig:
    return pki.config(files, **{**STRICT, **changes}).tls


def secured(pki: Pki, name: str, region: str = "global", **changes: object) -> AgentConfig:
    files = pki.issue(region=region, name=name)
    return server_config(name, region, tls=block(pki, files, **changes))


def user_of(pki: Pki) -> ssl.SSLContext:
    """Return an HTTP client that trusts the CA and skips host name verification."""
    context = user_context(pki.ca)
    context.check_hostname = False
    return context


async def refusal_of(server: Logged, tls: TlsConfig) -> tuple[str, str]:
    """Return the HTTP error for this client TLS config, and the last server RPC log line."""
    before = len(server.texts("nomad.rpc"))
    plain_http = msgspec.structs.replace(tls, http=False)
    async with logged_agent(client_config("c1", [server.rpc], plain_http)) as client:
        failed = await get(client, "/v1/status/leader?stale")
        while "lead thread" in failed.text:  # the client is still dialing
            failed = await get(client, "/v1/status/leader?stale")
        assert failed.status_code == 500
        await until(lambda: len(server.texts("nomad.rpc")) > before)
        # Read the log now: stopping the client aborts a dial, which logs a different error.
        return failed.text, server.texts("nomad.rpc")[-1]


async def test_regions_and_clients_work_over_mutual_tls(pki: Pki) -> None:
    configs = [secured(pki, "a1", "A"), secured(pki, "b1", "B")]
    user = user_of(pki)
    with trio.fail_after(LIMIT):
        async with pool_of(configs) as agents:
            asked = await get(agents[0], "/v1/status/peers?region=B&stale", user)
            assert (asked.status_code, asked.json()) == (200, [])
            shown = (await get(agents[0], "/v1/agent/self", user)).json()["config"]["TLSConfig"]
            assert (shown["EnableRPC"], shown["EnableHTTP"]) == (True, True)


async def test_certificate_with_client_role_is_accepted(pki: Pki) -> None:
    with trio.fail_after(LIMIT):
        async with logged_agent(secured(pki, "s1")) as server:
            mine = block(pki, pki.issue(CertificateRole.CLIENT), http=False)
            async with logged_agent(client_config("c1", [server.rpc], mine)) as client:
                assert (await get(client, "/v1/status/leader?stale")).json() == ""


@pytest.mark.slow
async def test_each_tls_rejection_has_distinct_log_message(pki: Pki, tmp_path: Path) -> None:
    (tmp_path / "other").mkdir()
    stranger = Pki(tmp_path / "other", "other ca")
    lines: dict[str, str] = {}
    with trio.fail_after(LIMIT):
        async with logged_agent(secured(pki, "s1")) as server:
            foreign = stranger.issue(CertificateRole.CLIENT)
            trusting = block(pki, foreign)  # trusts our CA, but has a foreign certificate
            for why, tls in {
                "authority": trusting,
                "role": block(pki, pki.issue(CertificateRole.CLIENT, "elsewhere")),
                "expired": block(
                    pki, pki.issue(CertificateRole.CLIENT, validity=EXPIRED, name="old")
                ),
            }.items():
                told, lines[why] = await refusal_of(server, tls)
                assert told.startswith("rpc error: ")
    assert all("failed TLS handshake" in line for line in lines.values())
    assert len({_without_port(line) for line in lines.values()}) == 3
    assert "unknown authority" in lines["authority"]
    assert "invalid role or region for certificate" in lines["role"]
    assert "expired" in lines["expired"]


def _without_port(line: str) -> str:
    return line.split("error=", 1)[1]


async def test_client_rejects_server_with_wrong_name(pki: Pki) -> None:
    wrong = server_config("s1", tls=block(pki, pki.issue(CertificateRole.CLIENT, name="posing")))
    with trio.fail_after(LIMIT):
        async with logged_agent(wrong) as server:
            mine = block(pki, pki.issue(CertificateRole.CLIENT), http=False)
            async with logged_agent(client_config("c1", [server.rpc], mine)) as client:
                failed = await get(client, "/v1/status/leader?stale")
                while "lead thread" in failed.text:  # the client is still dialing
                    failed = await get(client, "/v1/status/leader?stale")
    assert failed.status_code == 500
    assert "server.global.nomad" in failed.text


async def test_plaintext_connection_to_tls_port_is_rejected_and_logged(
    pki: Pki, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("swimnomad.nomad.client.rpc.HOLD_TIME", 0.2)  # Stop retrying early.
    with trio.fail_after(LIMIT):
        async with (
            logged_agent(secured(pki, "s1")) as server,
            logged_agent(client_config("c1", [server.rpc])) as client,
        ):
            failed = await get(client, "/v1/status/leader?stale")
            assert failed.status_code == 500
            expected = "nomad.rpc: non-TLS connection attempted with RequireTLS set"
            await until(lambda: any(one.startswith(expected) for one in server.texts("nomad.rpc")))


async def test_tls_connection_to_plaintext_port_is_rejected_and_logged(pki: Pki) -> None:
    with trio.fail_after(LIMIT):
        async with logged_agent(server_config("s1")) as server:
            _, line = await refusal_of(server, block(pki, pki.issue(CertificateRole.CLIENT)))
            assert line.startswith(
                "nomad.rpc: TLS connection attempted, server not configured for TLS"
            )


async def test_rpc_upgrade_mode_accepts_tls_and_plaintext(pki: Pki) -> None:
    with trio.fail_after(LIMIT):
        async with logged_agent(secured(pki, "s1", rpc_upgrade_mode=True)) as server:
            mine = block(pki, pki.issue(CertificateRole.CLIENT), http=False)
            for tls in (None, mine):
                async with logged_agent(client_config("c1", [server.rpc], tls)) as client:
                    assert (await get(client, "/v1/status/leader?stale")).json() == ""


async def test_reload_uses_new_certificates_unless_they_are_invalid(
    pki: Pki, tmp_path: Path
) -> None:
    (tmp_path / "new").mkdir()
    renewed = Pki(tmp_path / "new", "new ca")
    config = secured(pki, "s1")
    later = block(renewed, renewed.issue(name="s1"))
    with trio.fail_after(LIMIT):
        async with logged_agent(config) as server:
            assert (await get(server, "/v1/agent/self", user_of(pki))).status_code == 200
            broken = msgspec.structs.replace(later, ca_file=str(tmp_path / "nothing.pem"))
            with pytest.raises(ConfigError, match=r"nothing\.pem"):
                server.agent.reload(msgspec.structs.replace(config, tls=broken))
            assert (await get(server, "/v1/agent/self", user_of(pki))).status_code == 200
            server.agent.reload(msgspec.structs.replace(config, tls=later))
            shown = await get(server, "/v1/agent/self", user_of(renewed))
            assert shown.json()["config"]["TLSConfig"]["CAFile"] == later.ca_file
