"""A node's encryption keys. The primary key encrypts, and any key can decrypt.

Multiple keys allow rotation in a running pool: members still using the old key are understood until
all have switched. The error messages are memberlist's, because key query responses carry them to
other nodes.

Source: memberlist v0.5.1, keyring.go.
"""

from collections.abc import Callable, Iterable

from swimnomad.errors import KeyringError

KEY_BYTES = (16, 24, 32)


def check_key(key: bytes) -> None:
    """Check the length of a key.

    Raises:
        KeyringError: If it is not 16, 24 or 32 bytes (AES-128, AES-192 or AES-256).
    """
    if len(key) not in KEY_BYTES:
        raise KeyringError("key size must be 16, 24 or 32 bytes")


class Keyring:
    """An ordered set of keys, the primary first. Changes take effect with the next message.

    Args:
        keys: All keys; the primary may be among them.
        primary: The key used to encrypt. With no keys and no primary, encryption is disabled.
        nonces: Returns a unique 12-byte nonce on each call. If None, the node uses its `rng`,
            which is safe only in simulations.

    Raises:
        KeyringError: If there are keys but no primary, or a key has an invalid length.
    """

    __slots__ = ("_keys", "nonces", "primary")

    def __init__(
        self,
        keys: Iterable[bytes] = (),
        primary: bytes | None = None,
        nonces: Callable[[], bytes] | None = None,
    ) -> None:
        self.nonces = nonces
        others = tuple(keys)
        if others and not primary:
            raise KeyringError("a non-empty keyring needs a primary key")
        self._keys: tuple[bytes, ...] = ()
        self.primary: bytes | None = None
        """The key used to encrypt, or None if the keyring is empty. Change it with `use`."""
        for key in (primary, *others) if primary else ():
            self.add(key)

    @property
    def keys(self) -> tuple[bytes, ...]:
        """All keys, the primary first."""
        return self._keys

    @property
    def enabled(self) -> bool:
        """Whether encryption is enabled, that is, the keyring is not empty."""
        return bool(self._keys)

    def add(self, key: bytes) -> None:
        """Add a key unless it is already present. The first key added becomes the primary.

        Raises:
            KeyringError: If the key has an invalid length.
        """
        check_key(key)
        if key not in self._keys:
            self._keys += (key,)
            self.primary = self._keys[0]

    def use(self, key: bytes) -> None:
        """Make an installed key the primary, keeping the order of the others.

        Raises:
            KeyringError: If the key is unknown.
        """
        if key not in self._keys:
            raise KeyringError("Requested key is not in the keyring")
        self._keys = (key, *(other for other in self._keys if other != key))
        self.primary = key

    def remove(self, key: bytes) -> None:
        """Remove a key if it is present.

        Raises:
            KeyringError: If it is the primary.
        """
        if key == self.primary:
            raise KeyringError("Removing the primary key is not allowed")
        self._keys = tuple(other for other in self._keys if other != key)
