"""Reloadable SSL contexts built from the `tls` block.

`AgentTls` holds one wrapper per use, and `reload` swaps the context inside each, so certificates
can be renewed without a restart. Callers must fetch the context for every new connection. Existing
connections are unaffected.

RPC uses mutual TLS. OpenSSL verifies the chain and, for outgoing connections, the host name. The
listener also checks the role in the certificate name. This runs after the handshake and before
reading any data, because Python does not expose OpenSSL's verify callback.
"""

import ssl
import warnings
from collections.abc import Callable
from typing import Any, NamedTuple, Protocol

import msgspec

from swimnomad.errors import ConfigError
from swimnomad.live.tls.failures import WRONG_ROLE, CertificateRefused, describe_failure
from swimnomad.live.tls.names import may_call, names_of, role_name
from swimnomad.nomad.config.agent import AgentConfig
from swimnomad.nomad.config.blocks import TlsConfig
from swimnomad.nomad.config.ciphers import CIPHER_SUITES, split_suites
lazy from swimnomad.live.tls.files import OwnCertificate, read_files

_VERSIONS = {
    "tls10": ssl.TLSVersion.TLSv1,
    "tls11": ssl.TLSVersion.TLSv1_1,
    "tls12": ssl.TLSVersion.TLSv1_2,
    "tls13": ssl.TLSVersion.TLSv1_3,
}


class Connected(Protocol):
    """A TLS connection after its handshake: `ssl.SSLObject`, `ssl.SSLSocket`, `trio.SSLStream`."""

    @property
    def getpeercert(self) -> Any:  # noqa: ANN401 - trio gives its attributes no types
        """The peer's certificate; see `ssl.SSLSocket.getpeercert`."""


class TlsServer:
    """The TLS state of a listener.

    Attributes:
        context: The context for new connections; None while TLS is off.
        required: Whether plaintext connections are rejected.
    """

    def __init__(self) -> None:
        self.context: ssl.SSLContext | None = None
        self.required = False
        self._region: str | None = None

    def check_peer(self, connected: Connected) -> None:
        """Check the role in the peer's certificate, if `verify_server_hostname` is set.

        Raises:
            CertificateRefused: `invalid role or region for certificate`.
        """
        if self._region is None:
            return
        if not may_call(names_of(connected.getpeercert()), self._region):
            raise CertificateRefused(WRONG_ROLE)

    def _set(self, context: ssl.SSLContext | None, required: bool, region: str | None) -> None:
        self.context, self.required, self._region = context, required, region


class Dialling(NamedTuple):
    """The context for an outgoing connection and the expected server name (None for any)."""

    context: ssl.SSLContext
    server_hostname: str | None


class TlsClient:
    """The TLS state for outgoing connections."""

    def __init__(self) -> None:
        self._context: ssl.SSLContext | None = None

    def context_for(self, region: str) -> Dialling | None:
        """Return the TLS parameters for dialling a server in `region`, or None if TLS is off.

        Raises:
            CertificateRefused: The region name cannot appear in a certificate.
        """
        if self._context is None:
            return None
        if not self._context.check_hostname:
            return Dialling(self._context, None)
        name = role_name("server", region)
        try:
            name.encode("idna")
        except UnicodeError:
            text = f"the region's server name {name!r} is not valid in a certificate"
            raise CertificateRefused(text) from None
        return Dialling(self._context, name)

    def _set(self, context: ssl.SSLContext | None) -> None:
        self._context = context


class AgentTls:
    """All TLS state of an agent.

    Attributes:
        http: For the HTTP listener; `required` is ignored, since HTTPS is never optional.
        rpc_server: For the RPC listener.
        rpc_client: For outgoing RPC connections.
        checksum: Checksum of the files when they were last read.
        own: The agent's certificate chain; empty while TLS is off.
        on_change: Called after `reload` has changed something.
    """

    def __init__(self, config: AgentConfig) -> None:
        """Load the certificate files named in the configuration.

        Raises:
            ConfigError: A file is unusable. The message names the key and the file.
        """
        self._region = config.region
        self.http = TlsServer()
        self.rpc_server = TlsServer()
        self.rpc_client = TlsClient()
        self.checksum = ""
        self.own: tuple[OwnCertificate, ...] = ()
        self.on_change: Callable[[], None] = lambda: None
        self._config = TlsConfig()
        self.reload(config)

    def reload(self, config: AgentConfig) -> bool:
        """Reload the certificate files for use by new connections.

        Args:
            config: The current configuration; only `tls` is read. It may turn TLS on or off.

        Returns:
            Whether anything has changed.

        Raises:
            ConfigError: A file is unusable. The previous contexts remain in effect.
        """
        tls = config.tls
        tls.validate()
        files = read_files(tls) if tls.http or tls.rpc else None
        tls = msgspec.structs.replace(tls, checksum=files.checksum if files else "")
        if tls == self._config:
            return False
        authorities = files.authorities if files else ""
        # All contexts are made before the first is used, so that an error changes nothing.
        http = _server_context(tls, authorities, tls.verify_https_client) if tls.http else None
        listening = _server_context(tls, authorities, verify=True) if tls.rpc else None
        dialling = _client_context(tls, authorities) if tls.rpc else None
        self.http._set(http, tls.http, None)
        region = self._region if tls.rpc and tls.verify_server_hostname else None
        self.rpc_server._set(listening, tls.rpc and not tls.rpc_upgrade_mode, region)
        self.rpc_client._set(dialling)
        self.checksum, self._config = tls.checksum, tls
        self.own = files.own if files else ()
        self.on_change()
        return True


def _server_context(tls: TlsConfig, authorities: str, verify: bool) -> ssl.SSLContext:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    _configure(context, tls, authorities if verify else "")
    if verify:
        context.verify_mode = ssl.CERT_REQUIRED
    # Python defaults to the server's cipher order; Nomad defaults to the client's.
    if tls.tls_prefer_server_cipher_suites:
        context.options |= ssl.OP_CIPHER_SERVER_PREFERENCE
    else:
        context.options &= ~ssl.OP_CIPHER_SERVER_PREFERENCE
    # No resumed sessions: a renewed configuration must check the certificate of each connection.
    context.num_tickets = 0
    context.options |= ssl.OP_NO_TICKET
    return context


def _client_context(tls: TlsConfig, authorities: str) -> ssl.SSLContext:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = tls.verify_server_hostname
    # Only the alternative names count, as in Go.
    context.hostname_checks_common_name = False
    _configure(context, tls, authorities)
    return context


def _configure(context: ssl.SSLContext, tls: TlsConfig, authorities: str) -> None:
    """Apply the versions, cipher suites, certificate and CAs common to both ends."""
    version = tls.tls_min_version or "tls12"
    suites = ":".join(CIPHER_SUITES[name] for name in split_suites(tls.tls_cipher_suites))
    with warnings.catch_warnings():
        # TLS 1.0 and 1.1 are deprecated, but the configuration asks for them.
        warnings.simplefilter("ignore", DeprecationWarning)
        context.minimum_version = _VERSIONS[version]
    try:
        if version in ("tls10", "tls11"):
            # OpenSSL 3 refuses their signatures as insecure, without naming the reason.
            context.set_ciphers(f"{suites or 'DEFAULT'}:@SECLEVEL=0")
        elif suites:
            context.set_ciphers(suites)
    except ssl.SSLError:
        text = "tls.tls_cipher_suites has no suite supported by the local OpenSSL"
        raise ConfigError(text) from None
    try:
        # Passing a password callback stops OpenSSL from prompting on the terminal.
        context.load_cert_chain(tls.cert_file, tls.key_file, password=lambda: "")
    except (OSError, ssl.SSLError, ValueError) as error:
        why = describe_failure(error)
        text = f"tls.cert_file cannot be used: {tls.cert_file}: OpenSSL error: {why}"
        raise ConfigError(text) from None
    if authorities:
        # As in Go, whatever is in the file is trusted: an intermediate authority need not come
        # with its root.
        context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN
        try:
            context.load_verify_locations(cadata=authorities)
        except (ssl.SSLError, ValueError) as error:
            why = describe_failure(error)
            text = f"tls.ca_file cannot be used: {tls.ca_file}: OpenSSL error: {why}"
            raise ConfigError(text) from None
