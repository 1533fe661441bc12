"""Connect to a Dask cluster and check that it is usable before submitting any jobs."""

import logging
import re
import socket
import warnings
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from typing import Any

lazy from distributed import Client

from swimnomad.base.version import __version__
from swimnomad.errors import OperationError, UsageError, error_text
from swimnomad.tools.engines.dask_worker import program_code

CONNECT_TIMEOUT = 5.0
"""Seconds to wait for the scheduler to respond."""
WORKERS_TIMEOUT = 60.0
"""Seconds to wait for a worker when the cluster has none."""
ADDRESS = re.compile(r"((?:tcp|tls)://)?(\[[0-9a-fA-F:.]+\]|[^\s\[\]:/@]+):(\d{1,5})", re.ASCII)

Notify = Callable[[str], None]
"""A callback that shows a status message to the user."""


def scheduler_address(text: str) -> str:
    """Normalize a scheduler address to the form that Dask expects.

    Raises:
        UsageError: If the address is malformed.
    """
    found = ADDRESS.fullmatch(text)
    if found is None or not 0 < int(found[3]) < 65_536:
        raise UsageError(
            f"expected a Dask scheduler address (tcp://HOST:PORT or tls://HOST:PORT), got {text!r}"
        )
    return f"{found[1] or 'tcp://'}{found[2]}:{found[3]}"


@contextmanager
def connected(address: str, notify: Notify) -> Iterator[Client]:
    """Yield a client for the scheduler at `address` once it has a compatible worker.

    Raises:
        UsageError: If Dask is not installed, or the cluster has different package versions.
        OperationError: If the scheduler is unreachable, or no worker appears within a minute.
    """
    try:
        from distributed import Client
        from distributed.versions import VersionMismatchWarning
    except ImportError:
        text = "--cluster needs Dask; run pip install '.[cluster]' in a clone of swimnomad"
        raise UsageError(text) from None
    _check_reachable(address)
    # Silence Dask's tracebacks for errors that are reported here in one line.
    for name in ("distributed", "distributed.client"):  # each logger has its own level
        logging.getLogger(name).setLevel(logging.CRITICAL)
    try:
        with warnings.catch_warnings():
            warnings.simplefilter("ignore", VersionMismatchWarning)  # see `check_versions`
            client = Client(address, timeout=CONNECT_TIMEOUT, set_as_default=False)
    except Exception:  # an unexpected response can make Dask raise any exception
        raise _no_scheduler(address) from None
    with client:
        # An adaptive cluster with `minimum=0` starts a worker only for a task. Holding the result
        # also keeps that worker between two batches of jobs.
        placeholder = client.submit(int, pure=False)
        _wait_for_workers(client, address, notify)
        check_versions(client.get_versions(packages=["swimnomad"]))
        check_code(client.run(program_code, on_error="return"))
        yield client
        placeholder.release()


def no_workers(address: str) -> OperationError:
    """Return the error for a timeout while waiting for workers."""
    text = f"the Dask cluster at {address} has had no workers for {WORKERS_TIMEOUT:.0f} s"
    return OperationError(text, may_have_happened=False)


def _check_reachable(address: str) -> None:
    """Probe the address first, because Dask's client retries at length and hangs on a silent peer.

    Without TLS, a scheduler speaks first: it sends the length of its handshake in eight bytes.
    """
    scheme, _, place = address.partition("://")
    host, _, port = place.rpartition(":")
    try:
        with socket.create_connection((host.strip("[]"), int(port)), CONNECT_TIMEOUT) as stream:
            greeting = _first_bytes(stream) if scheme == "tcp" else bytes(8)
    except OSError as error:
        why = "timed out" if isinstance(error, TimeoutError) else error_text(error)
        if isinstance(error, socket.gaierror):  # its error codes are not errno values
            why = str(error.strerror).lower()
        text = f"cannot reach a Dask scheduler at {address}: {why}"
        raise OperationError(text, may_have_happened=False) from None
    if len(greeting) < 8 or any(greeting[4:]):
        raise _no_scheduler(address)


def _first_bytes(stream: socket.socket) -> bytes:
    """Return the peer's initial greeting, or b"" if it sends none."""
    try:
        return stream.recv(8, socket.MSG_WAITALL)
    except OSError:
        return b""


def _no_scheduler(address: str) -> OperationError:
    text = f"the service at {address} is not a Dask scheduler"
    return OperationError(text, may_have_happened=False)


def _wait_for_workers(client: Client, address: str, notify: Notify) -> None:
    if client.nthreads():
        return
    notify(
        f"the Dask cluster at {address} has no workers yet; waiting up to {WORKERS_TIMEOUT:.0f} s"
    )
    try:
        client.wait_for_workers(1, timeout=WORKERS_TIMEOUT)
    except TimeoutError:
        raise no_workers(address) from None


def check_versions(versions: Mapping[str, Any]) -> None:
    """Check that the scheduler and all workers have the same package versions as this process.

    Raises:
        UsageError: On the first mismatch.
    """
    ours = versions["client"]["packages"]
    others = {"scheduler": versions["scheduler"]}
    others |= {f"worker {name}": one for name, one in versions["workers"].items()}
    for name, one in others.items():
        theirs = one["packages"]
        if theirs.get("swimnomad") is None:
            text = f"Dask {name}: swimnomad is not installed; install version {__version__}"
            raise UsageError(text)
        for package in ("python", "swimnomad", "distributed"):
            if _release(package, theirs[package]) != _release(package, ours[package]):
                raise UsageError(
                    f"Dask {name} has {package} {_release(package, theirs[package])}"
                    f", but this machine has {_release(package, ours[package])}"
                    "; versions must match"
                )


def check_code(found: Mapping[str, object]) -> None:
    """Check that each worker's `program_code` matches; equal versions can differ in code.

    Raises:
        UsageError: On the first mismatch.
    """
    for name, code in found.items():
        if code != program_code():
            theirs = f"is incomplete ({code})" if isinstance(code, Exception) else f"is {code}"
            text = f"swimnomad on worker {name} of the Dask cluster {theirs}, but this machine has"
            raise UsageError(f"{text} {program_code()}; versions must match")


def _release(package: str, version: str) -> str:
    """Return the part of a version that must match, such as 3.15 for Python 3.15.1."""
    return ".".join(version.split(".")[:2]) if package == "python" else version
