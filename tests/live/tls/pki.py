"""Certificate authorities and certificates, generated for each test."""

import ssl
from collections.abc import Callable
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import NamedTuple

from swimnomad.live.tls.authority import (
    CertificateRole,
    KeyPair,
    Validity,
    create_authority,
    create_certificate,
)
from swimnomad.nomad.config.agent import AgentConfig
from swimnomad.nomad.config.blocks import TlsConfig

NOW = datetime.now(UTC)
VALID = Validity.days(NOW, 30)
EXPIRED = Validity(NOW - timedelta(days=3), NOW - timedelta(days=1))
NOT_YET_VALID = Validity(NOW + timedelta(days=1), NOW + timedelta(days=3))


class Files(NamedTuple):
    """The paths of a certificate and its key."""

    certificate: str
    key: str


class Pki:
    """A CA and its issued files, stored in one directory."""

    def __init__(self, directory: Path, name: str = "ca") -> None:
        self._directory = directory
        self.pair = create_authority(VALID, common_name=f"Test {name}")
        self.ca = self._write(name, self.pair).certificate

    def issue(
        self,
        role: CertificateRole = CertificateRole.SERVER,
        region: str = "global",
        *,
        domain: str = "nomad",
        validity: Validity = VALID,
        name: str = "",
    ) -> Files:
        """Issue a certificate and its key; `name` is the file name."""
        pair = create_certificate(self.pair, validity, role=role, region=region, domain=domain)
        return self._write(name or f"{role.value}-{region}", pair)

    def config(self, files: Files, **tls: object) -> AgentConfig:
        """Return a configuration with TLS for RPC and HTTP, with optional overrides."""
        given = {"http": True, "rpc": True, "ca_file": self.ca, **tls}
        block = TlsConfig(cert_file=files.certificate, key_file=files.key, **given)  # type: ignore[arg-type]
        return AgentConfig(tls=block)

    def _write(self, name: str, pair: KeyPair) -> Files:
        files = Files(str(self._directory / f"{name}.pem"), str(self._directory / f"{name}.key"))
        Path(files.certificate).write_bytes(pair.certificate)
        Path(files.key).write_bytes(pair.key)
        return files


def user_context(ca: str, files: Files | None = None) -> ssl.SSLContext:
    """Return a client context with a CA and an optional certificate."""
    context = ssl.create_default_context(cafile=ca)
    if files:
        context.load_cert_chain(files.certificate, files.key)
    return context


class Side:
    """One end of an in-memory TLS connection."""

    def __init__(self, context: ssl.SSLContext, *, name: str | None, is_server: bool) -> None:
        self.incoming, self.outgoing = ssl.MemoryBIO(), ssl.MemoryBIO()
        self.tls = context.wrap_bio(
            self.incoming, self.outgoing, server_side=is_server, server_hostname=name
        )
        self.error: ssl.SSLError | None = None
        self._steps: list[Callable[[], object]] = [self.tls.do_handshake]

    def also(self, step: Callable[[], object]) -> None:
        """Schedule an action for after the handshake."""
        self._steps.append(step)

    def go_on(self) -> bool:
        """Advance the connection and return whether it made progress."""
        if self.error or not self._steps:
            return False
        try:
            self._steps[0]()
        except ssl.SSLWantReadError:
            return bool(self.outgoing.pending)
        except ssl.SSLError as error:
            self.error = error
            return True
        self._steps.pop(0)
        return True


def shake_hands(dialler: Side, listener: Side) -> None:
    """Advance both sides until neither makes progress; each side stores its error."""
    moved = True
    while moved:
        moved = False
        for one, other in ((dialler, listener), (listener, dialler)):
            moved |= one.go_on()
            if data := one.outgoing.read():
                other.incoming.write(data)
                moved = True
