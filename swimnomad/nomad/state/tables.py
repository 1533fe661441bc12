"""Table names, and the sorted record container that the state store uses."""

import enum
from bisect import bisect_left, bisect_right
from collections.abc import Callable, Iterable, Iterator, Mapping
from itertools import compress

_FEW_KEYS = 256
"""Maximum number of keys to delete individually. Larger deletions rebuild the lists."""


class Table(enum.StrEnum):
    """The tables that blocking queries can watch, named as in Nomad's index table."""

    NODES = "nodes"
    POLICIES = "acl_policy"
    TOKENS = "acl_token"
    BOOTSTRAP = "acl_token_bootstrap"
    AUTOPILOT = "autopilot-config"
    KEYRING = "keyring"
    CLUSTER = "cluster_meta"
    SCHEDULER = "scheduler_config"
    JOBS = "jobs"
    EVALS = "evals"
    ALLOCS = "allocs"
    DEPLOYMENTS = "deployment"


LATER_TABLES = (Table.SCHEDULER, Table.JOBS, Table.EVALS, Table.ALLOCS, Table.DEPLOYMENTS)
"""The tables added after version 0.1.0."""


Listener = Callable[[tuple[Table, ...]], None]
"""Callback that receives the changed tables. It must not raise, block or modify the state."""


class Records[R]:
    """Records in key order. An iterator is a snapshot: later writes do not affect it."""

    def __init__(self, records: Mapping[str, R] | None = None) -> None:
        self._records: dict[str, R] = dict(records or {})
        # Kept in order on every write: sorting 100,000 keys for a read would stall the agent.
        self._keys = sorted(self._records)
        self._values = [self._records[key] for key in self._keys]

    def __len__(self) -> int:
        """Return the number of records."""
        return len(self._records)

    def __iter__(self) -> Iterator[R]:
        """Iterate over all records."""
        return iter(self._values.copy())

    def __contains__(self, key: str) -> bool:
        """Return whether a record has this key."""
        return key in self._records

    def get(self, key: str) -> R | None:
        """Return the record with this key."""
        return self._records.get(key)

    def put(self, key: str, record: R) -> None:
        """Insert or replace a record."""
        position = bisect_left(self._keys, key)
        if key in self._records:
            self._values[position] = record
        else:
            self._keys.insert(position, key)
            self._values.insert(position, record)
        self._records[key] = record

    def remove(self, keys: Iterable[str]) -> list[R]:
        """Delete the records with these keys, and return those that existed."""
        removed = {key: self._records.pop(key) for key in keys if key in self._records}
        if len(removed) <= _FEW_KEYS:
            for key in removed:
                position = bisect_left(self._keys, key)
                del self._keys[position], self._values[position]
        else:
            is_kept = [key not in removed for key in self._keys]
            self._keys = list(compress(self._keys, is_kept))
            self._values = list(compress(self._values, is_kept))
        return list(removed.values())

    def beginning_with(self, prefix: str) -> Iterator[R]:
        """Iterate over the records whose keys have this prefix."""
        start = bisect_left(self._keys, prefix)
        end = bisect_right(self._keys, prefix, start, key=lambda key: key[: len(prefix)])
        return iter(self._values[start:end])
