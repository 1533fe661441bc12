"""Results of simulated runs, kept on disk so that no run is done twice.

A result is found by what determines it: the scenario as it was loaded, the seed, and the program's
simulation code. So a scenario file may be reformatted or renamed without losing anything, and a
changed program never gets results of the old one.
"""

from __future__ import annotations

import hashlib
import os
import sqlite3
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Self

import msgspec

from swimnomad.engines.simulation_code import simulation_version
from swimnomad.errors import OperationError, UsageError, error_text
from swimnomad.scenario.model import Scenario
from swimnomad.scenario.result import Result

FILE_NAME = "runs.sqlite"
STALE_DAYS = 14
"""Results of other versions of the program are deleted after so long."""
RESULTS_MAX = 2_000_000
"""The oldest results make room for new ones; about 2 GB."""
BUSY_SECONDS = 60.0
"""How long to wait for another process that writes to the same folder."""

_NOW = "cast(strftime('%s', 'now') as integer)"
_SCHEMA = """
create table if not exists runs (
    key blob primary key, version blob not null, written integer not null, result text not null
) without rowid
"""


def default_folder() -> Path:
    """Where results are kept unless told otherwise: the user's folder for caches."""
    base = os.environ.get("XDG_CACHE_HOME") or str(Path.home() / ".cache")
    return Path(base) / "swimnomad" / "runs"


class RunStore:
    """A folder of results; several processes may use it at the same time.

    Args:
        folder: Is made if it is not there.

    Raises:
        UsageError: If it cannot be written or holds something else under the store's name.
    """

    def __init__(self, folder: Path) -> None:
        self.path = folder / FILE_NAME
        self._version = simulation_version()
        try:
            folder.mkdir(parents=True, exist_ok=True)
            self._database = sqlite3.connect(self.path, BUSY_SECONDS, isolation_level=None)
        except OSError as error:
            raise UsageError(f"{folder} cannot keep results: {error_text(error)}") from None
        except sqlite3.Error as error:
            raise UsageError(f"{self.path} cannot be opened: {error}") from None
        try:
            # Each result is in the file at once, but waits for no disk: losing one costs a run.
            self._database.execute("pragma journal_mode = wal")
            self._database.execute("pragma synchronous = normal")
            self._database.execute(_SCHEMA)
            self._delete_old()
        except sqlite3.Error as error:
            self._database.close()
            text = f"{self.path} cannot keep results: {error}; delete it or name another folder"
            raise UsageError(text) from None

    def __enter__(self) -> Self:
        """The open store."""
        return self

    def __exit__(self, *_: object) -> None:
        """Close the file."""
        self.close()

    def close(self) -> None:
        """Close the file."""
        self._database.close()

    def get(self, scenario: Scenario, seed: int, on: str = "sim") -> Result | None:
        """The result of a run, or None if it is not here.

        Raises:
            OperationError: If the file cannot be read.
        """
        with self._errors():
            row = self._database.execute(
                "select result from runs where key = ?", (run_digest(scenario, seed, on),)
            ).fetchone()
        if row is None:
            return None
        result = msgspec.json.decode(row[0], type=Result)
        # Equal scenarios may have different names.
        return msgspec.structs.replace(result, scenario=scenario.name)

    def put(self, scenario: Scenario, result: Result) -> None:
        """Keep the result of a run of this scenario.

        Raises:
            OperationError: If the file cannot be written.
        """
        key = run_digest(scenario, result.seed, result.backend)
        with self._errors():
            self._database.execute(
                f"insert or replace into runs values (?, ?, {_NOW}, ?)",
                (key, self._version, result.to_json().decode()),
            )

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

    @contextmanager
    def _errors(self) -> Iterator[None]:
        try:
            yield
        except sqlite3.Error as error:
            text = f"{self.path} cannot keep results: {error}"
            raise OperationError(text, may_have_happened=False) from None


def run_digest(scenario: Scenario, seed: int, on: str = "sim") -> bytes:
    """SHA-256 of all that determines a run: the scenario, the seed, the simulator and its code."""
    whole = simulation_version() + scenario_digest(scenario) + f"{seed} {on}".encode()
    return hashlib.sha256(whole).digest()


def scenario_digest(scenario: Scenario) -> bytes:
    """SHA-256 of what a scenario makes happen: all but its name and description.

    The order of regions counts, since nodes start in it; that of settings does not.
    """
    overrides = dict(sorted(scenario.cluster.overrides.items()))
    cluster = msgspec.structs.replace(scenario.cluster, overrides=overrides)
    bare = msgspec.structs.replace(scenario, name="", description="", cluster=cluster)
    return hashlib.sha256(msgspec.json.encode(bare)).digest()
