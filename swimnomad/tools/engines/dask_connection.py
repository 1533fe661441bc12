"""The way to a Dask cluster: finds out what is wrong with it before any job is sent."""

from __future__ import annotations

import logging
import re
import socket
import warnings
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from typing import TYPE_CHECKING, Any

from swimnomad import __version__
from swimnomad.errors import OperationError, UsageError, error_text
from swimnomad.tools.engines.dask_worker import program_code

if TYPE_CHECKING:
    from distributed import Client

CONNECT_TIMEOUT = 5.0
"""Seconds for the scheduler to answer."""
WORKERS_TIMEOUT = 60.0
"""Seconds to wait for a worker while there is none."""
ADDRESS = re.compile(r"((?:tcp|tls)://)?(\[[0-9a-fA-F:.]+\]|[^\s\[\]:/@]+):(\d{1,5})", re.ASCII)

Tell = Callable[[str], None]
"""Called with a sentence for the user."""


def scheduler_address(text: str) -> str:
    """The address of a scheduler as Dask wants it.

    Raises:
        UsageError: If it is none.
    """
    found = ADDRESS.fullmatch(text)
    if found is None or not 0 < int(found[3]) < 65_536:
        raise UsageError(
            f"{text!r} is not the address of a Dask scheduler: allowed is tcp://HOST:PORT, or"
            " tls://HOST:PORT"
        )
    return f"{found[1] or 'tcp://'}{found[2]}:{found[3]}"


@contextmanager
def connected(address: str, tell: Tell) -> Iterator[Client]:
    """A client of the scheduler at `address`, with at least one worker that can do our jobs.

    Raises:
        UsageError: If Dask is not installed here, or another version of something there.
        OperationError: If there is no scheduler, or no worker within a minute.
    """
    try:
        from distributed import Client
        from distributed.versions import VersionMismatchWarning
    except ImportError:
        text = "--cluster needs Dask, which is not installed: pip install 'swimnomad[cluster]'"
        raise UsageError(text) from None
    _check_reachable(address)
    # It logs with tracebacks what is reported here in a sentence.
    for name in ("distributed", "distributed.client"):  # each has its own level
        logging.getLogger(name).setLevel(logging.CRITICAL)
    try:
        with warnings.catch_warnings():
            warnings.simplefilter("ignore", VersionMismatchWarning)  # see `check_versions`
            client = Client(address, timeout=CONNECT_TIMEOUT, set_as_default=False)
    except Exception:  # Dask raises what the other side's bytes make of it
        raise _no_scheduler(address) from None
    with client:
        # An adaptive cluster with `minimum=0` starts a worker only for a task. Holding the result
        # also keeps that worker between two batches of jobs.
        placeholder = client.submit(int, pure=False)
        _wait_for_workers(client, address, tell)
        check_versions(client.get_versions(packages=["swimnomad"]))
        check_code(client.run(program_code, on_error="return"))
        yield client
        placeholder.release()


def no_workers(address: str) -> OperationError:
    """There were no workers for too long."""
    text = f"the Dask cluster at {address} has had no workers for {WORKERS_TIMEOUT:.0f} s"
    return OperationError(text, may_have_happened=False)


def _check_reachable(address: str) -> None:
    """Look who is there: Dask's client asks again for long, and waits for ever if nobody speaks.

    A scheduler speaks first, unless it uses TLS: eight bytes with the length of its greeting.
    """
    scheme, _, place = address.partition("://")
    host, _, port = place.rpartition(":")
    try:
        with socket.create_connection((host.strip("[]"), int(port)), CONNECT_TIMEOUT) as stream:
            greeting = _first_bytes(stream) if scheme == "tcp" else bytes(8)
    except OSError as error:
        why = "no answer" if isinstance(error, TimeoutError) else error_text(error)
        if isinstance(error, socket.gaierror):  # its numbers are not the system's
            why = str(error.strerror).lower()
        text = f"no Dask scheduler can be reached at {address}: {why}"
        raise OperationError(text, may_have_happened=False) from None
    if len(greeting) < 8 or any(greeting[4:]):
        raise _no_scheduler(address)


def _first_bytes(stream: socket.socket) -> bytes:
    """What the other side says before it is asked; empty if that is nothing."""
    try:
        return stream.recv(8, socket.MSG_WAITALL)
    except OSError:
        return b""


def _no_scheduler(address: str) -> OperationError:
    text = f"what listens at {address} does not answer as a Dask scheduler"
    return OperationError(text, may_have_happened=False)


def _wait_for_workers(client: Client, address: str, tell: Tell) -> None:
    if client.nthreads():
        return
    tell(f"the Dask cluster at {address} has no workers yet: waiting up to {WORKERS_TIMEOUT:.0f} s")
    try:
        client.wait_for_workers(1, timeout=WORKERS_TIMEOUT)
    except TimeoutError:
        raise no_workers(address) from None


def check_versions(versions: Mapping[str, Any]) -> None:
    """Compare with this process what runs the jobs, and the scheduler, which reads them.

    Raises:
        UsageError: For the first difference.
    """
    ours = versions["client"]["packages"]
    others = {"the scheduler": versions["scheduler"]}
    others |= {f"worker {name}": one for name, one in versions["workers"].items()}
    for name, one in others.items():
        theirs = one["packages"]
        if theirs.get("swimnomad") is None:
            text = f"{name} of the Dask cluster has no swimnomad: install {__version__} there, too"
            raise UsageError(text)
        for package in ("python", "swimnomad", "distributed"):
            if _release(package, theirs[package]) != _release(package, ours[package]):
                raise UsageError(
                    f"{name} of the Dask cluster has {package} {_release(package, theirs[package])}"
                    f", this machine {_release(package, ours[package])}: both need the same"
                )


def check_code(found: Mapping[str, object]) -> None:
    """Compare with this process what `program_code` says on each worker: one version may differ.

    Raises:
        UsageError: For the first difference.
    """
    for name, code in found.items():
        if code != program_code():
            theirs = f"lacks a part: {code}" if isinstance(code, Exception) else f"is {code}"
            text = f"swimnomad on worker {name} of the Dask cluster {theirs}; on this machine it is"
            raise UsageError(f"{text} {program_code()}: both need the same")


def _release(package: str, version: str) -> str:
    """What must be equal; of Python 3.13.2 that is 3.13."""
    return ".".join(version.split(".")[:2]) if package == "python" else version
