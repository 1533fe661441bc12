"""An on-disk cache of simulation results.

The key is a digest of the loaded scenario, the seed, and the source of the simulator and of the
user's modules. Reformatting or renaming a scenario file keeps its results valid, while changing the
code invalidates them.
"""

import errno
import hashlib
import sqlite3
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import Self

import msgspec

from swimnomad.base.cache_directory import cache_directory
from swimnomad.errors import UsageError, error_text
from swimnomad.scenario.results.result import Result, flat_fields, result_of
from swimnomad.scenario.steps.base.scenario import Scenario
from swimnomad.tools.engines.simulation_code import simulation_version
lazy from swimnomad.base.user_code.modules import is_self_contained

FILE_NAME = "runs.sqlite"
STALE_DAYS = 14
"""Age in days at which results from other swimnomad versions are deleted."""
RESULTS_MAX = 2_000_000
"""Maximum number of cached results (about 2 GB). The oldest are evicted first."""
BUSY_SECONDS = 60.0
"""Seconds to wait for another process to release the database lock."""

_DISK_ERRNOS = (errno.ENOSPC, errno.EDQUOT)
_DISK_CODES = (sqlite3.SQLITE_FULL, sqlite3.SQLITE_IOERR)
"""SQLite reports a full disk as an I/O error when it cannot extend its shared-memory file."""
_NOW = "cast(strftime('%s', 'now') as integer)"
_SCHEMA = """
create table if not exists runs (
    key blob primary key, version blob not null, written integer not null, result text not null
) without rowid
"""


def default_folder() -> Path:
    """Return the default cache location, inside the user's cache directory."""
    return cache_directory() / "runs"


class CacheUnavailable(UsageError):
    """The cache's disk is full or failing. Unlike a wrong path, this is not the user's mistake."""


class RunStore:
    """A directory of cached results, which several processes may use at the same time.

    Once it is open, a failed read is a cache miss and a failed write loses only the cache entry.

    Args:
        directory: The directory; created if it is missing.
        warn: Called with a message for the first failed read and the first failed write.

    Raises:
        CacheUnavailable: If the disk is full.
        UsageError: If the directory is not writable, or its cache file is not a database.
    """

    def __init__(self, directory: Path, warn: Callable[[str], None] = lambda text: None) -> None:
        self.path = directory / FILE_NAME
        self._version = simulation_version()
        self._warn = warn
        self._can_read = self._can_write = True
        try:
            directory.mkdir(parents=True, exist_ok=True)
            # SQLite does not say why it cannot create a file.
            if not self.path.exists():
                self.path.touch()
            self._database = sqlite3.connect(self.path, timeout=BUSY_SECONDS, isolation_level=None)
        except OSError as error:
            kind = CacheUnavailable if error.errno in _DISK_ERRNOS else UsageError
            raise kind(f"cannot use {directory} as a cache: {error_text(error)}") from None
        except sqlite3.Error as error:
            raise UsageError(f"cannot open {self.path}: {error}") from None
        try:
            # Commit each result immediately but without fsync: losing one only costs a rerun.
            self._database.execute("pragma journal_mode = wal")
            self._database.execute("pragma synchronous = normal")
            self._database.execute(_SCHEMA)
        except sqlite3.Error as error:
            self._database.close()
            text = f"cannot use {self.path} as a cache: {error}"
            if error.sqlite_errorcode & 0xFF in _DISK_CODES:  # the low byte is the primary code
                raise CacheUnavailable(text) from None
            raise UsageError(f"{text}; delete it or use another directory") from None
        # Deleting needs disk space too. If there is none, the first write reports it.
        with suppress(sqlite3.Error):
            self._delete_old()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        """Close the database."""
        self._database.close()

    def get(self, scenario: Scenario, seed: int, on: str = "sim") -> Result | None:
        """Return the cached result of a run, or None if it is missing or unreadable."""
        if not is_cacheable(scenario):
            return None
        if (fields := self.find(run_digest(scenario, seed, on), dict[str, object])) is None:
            return None
        try:
            # The name is not part of the key, so the cached result may have a different one.
            return result_of({**fields, "scenario": scenario.name})
        except msgspec.ValidationError:
            return None

    def put(self, scenario: Scenario, result: Result) -> None:
        """Cache the result of a run, unless an earlier write failed."""
        if is_cacheable(scenario):
            self.keep(run_digest(scenario, result.seed, result.backend), flat_fields(result))

    def find[Cached](self, key: bytes, kind: type[Cached]) -> Cached | None:
        """Return the value with this key, or None if it is missing or unreadable."""
        if not self._can_read:
            return None
        try:
            row = self._database.execute("select result from runs where key = ?", (key,)).fetchone()
            return None if row is None else msgspec.json.decode(row[0], type=kind)
        except msgspec.DecodeError:
            return None  # The new result replaces the damaged one.
        except sqlite3.Error as error:
            self._can_read = False
            self._warn(f"cannot read {self.path}: {error}; continuing without cached results")
            return None

    def keep(self, key: bytes, value: object) -> None:
        """Cache a value under a key that covers `run_digest`, unless an earlier write failed."""
        if not self._can_write:
            return
        try:
            self._database.execute(
                f"insert or replace into runs values (?, ?, {_NOW}, ?)",
                (key, self._version, msgspec.json.encode(value).decode()),
            )
        except sqlite3.Error as error:
            # No retries: with a locked database, each would wait for `BUSY_SECONDS`.
            self._can_write = False
            self._warn(f"cannot write {self.path}: {error}; continuing without caching new results")

    def _delete_old(self) -> None:
        self._database.execute(
            f"delete from runs where version != ? and written < {_NOW} - ?",
            (self._version, STALE_DAYS * 24 * 3600),
        )
        (count,) = self._database.execute("select count(*) from runs").fetchone()
        if count > RESULTS_MAX:
            self._database.execute(
                "delete from runs where key in (select key from runs order by written limit ?)",
                (count - RESULTS_MAX,),
            )


def is_cacheable(scenario: Scenario) -> bool:
    """Return whether a scenario's digest would change with all code that its runs execute."""
    if scenario.runs_user_processes:
        return False
    return all(is_self_contained(module) for module in scenario.modules)


def run_digest(scenario: Scenario, seed: int, on: str = "sim") -> bytes:
    """Return the SHA-256 digest of a run's scenario, seed, simulator and simulator code."""
    whole = simulation_version() + scenario_digest(scenario) + f"{seed} {on}".encode()
    return hashlib.sha256(whole).digest()


def scenario_digest(scenario: Scenario) -> bytes:
    """Return the SHA-256 digest of a scenario, excluding its name and description.

    The order of regions matters, because nodes start in that order; the order of settings does not.
    """
    overrides = dict(sorted(scenario.cluster.overrides.items()))
    cluster = msgspec.structs.replace(scenario.cluster, overrides=overrides)
    bare = msgspec.structs.replace(scenario, name="", description="", cluster=cluster)
    code = [module.digest for module in scenario.modules], cluster.definition.package_digest
    return hashlib.sha256(msgspec.json.encode((bare, code))).digest()
