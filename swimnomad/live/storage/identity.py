"""An agent's persistent identity: server and client IDs, and gossip keys.

Source: nomad v1.0.4, command/agent/agent.go, setupNodeID; client/client.go, nodeID;
command/agent/keyring.go.
"""

import base64
import binascii
import fcntl
import os
import uuid
from collections.abc import Callable, Sequence
from functools import partial
from pathlib import Path

import msgspec

from swimnomad.errors import KeyringError, UsageError, error_text
from swimnomad.live.logs.log import Level, LogWriter
from swimnomad.live.runtime.whole_file import write_whole
from swimnomad.nomad.config.agent import AgentConfig
from swimnomad.protocol.gossip_keys import encode_key
from swimnomad.protocol.wire.encryption import NONCE_BYTES
from swimnomad.protocol.wire.keyring import Keyring

_KEYS_MAX = 1024


def node_id(config: AgentConfig) -> str:
    """Return the server's UUID, generated on first start (every start without a data directory).

    Raises:
        UsageError: If the directory is unusable or the file does not contain a UUID.
    """
    if not config.durable_dir:
        return str(uuid.uuid4())
    return _kept_uuid(_server_dir(config) / "node-id", 0o600)


def replace_node_id(config: AgentConfig, new_id: str) -> None:
    """Store another UUID for the server, or raise `UsageError`."""
    _write_private(_server_dir(config) / "node-id", new_id)


def client_ids(config: AgentConfig) -> tuple[str, str]:
    """Return the client node's ID and secret, generating and storing them on first start.

    Raises:
        UsageError: If the directory is unusable or a file does not contain a UUID.
    """
    if not config.durable_dir:
        return str(uuid.uuid4()), str(uuid.uuid4())
    folder = _made_dir(Path(config.durable_dir) / "client", 0o700)
    return _kept_uuid(folder / "client-id", 0o700), _kept_uuid(folder / "secret-id", 0o700)


def hold_client_dir(config: AgentConfig) -> Callable[[], None]:
    """Lock the client directory, so that no other agent can run as the same node.

    Returns:
        A function that releases the lock.

    Raises:
        UsageError: If another agent is using the directory.
    """
    if not config.durable_dir:
        return lambda: None
    folder = _made_dir(Path(config.durable_dir) / "client", 0o700)
    try:
        descriptor = os.open(folder, os.O_RDONLY)
    except OSError as error:
        raise UsageError(f"cannot use {folder}: {error_text(error)}") from None
    try:
        fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        os.close(descriptor)
        raise UsageError(f"{folder} is in use by another process: stop it first") from None
    except OSError:
        pass  # a file system without locks
    return partial(os.close, descriptor)


def keyring_path(config: AgentConfig) -> Path | None:
    """Return the path of the keyring file, or None without a data directory."""
    return _server_dir(config) / "serf.keyring" if config.durable_dir else None


def snapshot_path(config: AgentConfig) -> Path | None:
    """Return the path of the Serf snapshot, or None without a data directory."""
    if not config.durable_dir:
        return None
    return _made_dir(_server_dir(config) / "serf", 0o755) / "snapshot"


def load_keyring(config: AgentConfig, log: LogWriter) -> Keyring | None:
    """Load the stored keyring, or create and store one from `server.encrypt`.

    Returns:
        None if encryption is off.

    Raises:
        UsageError: If the file or the key cannot be used.
    """
    path = keyring_path(config)
    if path is not None and path.exists():
        if config.server.encrypt:
            log(Level.WARN, "agent", "keyring exists but -encrypt given, using keyring")
        return _read_keyring(path)
    if not config.server.encrypt:
        return None
    ring = _ring_of([config.server.encrypt])
    if path is not None:
        # Nomad writes the initial file on one line; Serf indents it on later changes.
        _write_private(path, _keys_text(ring.keys).decode())
    return ring


def keep_keys(path: Path, keys: Sequence[bytes]) -> str:
    """Write the keyring as Serf does: one key per line, primary first, with mode 0600.

    Returns:
        An error message, or an empty string on success.
    """
    try:
        _write_private(path, msgspec.json.format(_keys_text(keys), indent=2).decode())
    except UsageError as error:
        return str(error)
    return ""


def _keys_text(keys: Sequence[bytes]) -> bytes:
    return msgspec.json.encode([encode_key(key) for key in keys])


def _read_keyring(path: Path) -> Keyring:
    try:
        texts = msgspec.json.decode(path.read_bytes(), type=list[str])
    except (OSError, msgspec.DecodeError) as error:
        raise UsageError(f"cannot read the keyring {path}: {error}") from None
    if not 0 < len(texts) <= _KEYS_MAX:
        raise UsageError(f"the keyring {path} must contain 1 to {_KEYS_MAX} keys, got {len(texts)}")
    return _ring_of(texts)


def _ring_of(texts: list[str]) -> Keyring:
    try:
        keys = [base64.b64decode(text, validate=True) for text in texts]
        return Keyring(keys[1:], keys[0], nonces=partial(os.urandom, NONCE_BYTES))
    except binascii.Error, KeyringError:
        raise UsageError(
            "failed to configure keyring: Invalid key: key size must be 16, 24 or 32 bytes"
        ) from None


def _kept_uuid(path: Path, mode: int) -> str:
    """Read the UUID in a file, first creating the file with a new UUID if it is missing."""
    try:
        text = path.read_text(encoding="ascii").strip()
    except FileNotFoundError:
        text = str(uuid.uuid4())
        _write_private(path, text, mode)
        return text
    except (OSError, UnicodeDecodeError) as error:
        raise UsageError(f"cannot read the node ID in {path}: {error}") from None
    try:
        return str(uuid.UUID(text))
    except ValueError:
        shown = "something else" if path.name == "secret-id" else repr(text[:60])
        raise UsageError(f"{path} must contain a UUID, got {shown}") from None


def _server_dir(config: AgentConfig) -> Path:
    return _made_dir(Path(config.durable_dir) / "server", 0o755)


def _made_dir(path: Path, mode: int) -> Path:
    try:
        path.parent.mkdir(mode=0o755, parents=True, exist_ok=True)
        path.mkdir(mode=mode, exist_ok=True)
    except OSError as error:
        raise UsageError(f"cannot create the data directory {path}: {error}") from None
    return path


def _write_private(path: Path, text: str, mode: int = 0o600) -> None:
    """Write a file that is readable only by its owner."""
    try:
        write_whole(path, text.encode("ascii"), mode)
    except OSError as error:
        raise UsageError(f"cannot write {path}: {error}") from None
