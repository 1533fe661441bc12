"""The file in which `diagnose --report` saves the state of a cluster."""

import re
from pathlib import Path

import msgspec
from msgspec.structs import replace

from swimnomad.base.texts import decode_chunks, read_text
from swimnomad.base.values import Value
from swimnomad.clusters.state.namespace import NamespaceFacts
from swimnomad.errors import ConfigError
from swimnomad.products.catalog import BY_NAME
from swimnomad.products.state.views import Reading

FILE_NAME = "cluster-state.json"
FORMAT = 6
"""Format 5 lacks `is_newcomer`.
Format 4 also lacks `leaderless_pools`, `container_hosts` and `is_read_only`.
Format 3 also lacks the fields for the invariant `service`, such as zones.
Format 2 also lacks those for the other invariants, such as `history`, and the ingesters' volumes.
Format 1 also lacks `kubernetes` and the nodes' settings."""
BYTES_MAX = 500_000_000
MARK = "swimnomad_cluster_state"
_END_BYTES = 256
_FIRST_KEY = re.compile(rf'\s*\{{\s*"{MARK}"')
_LAST_KEY = re.compile(rf'"{MARK}"\s*:\s*\d+\s*\}}\s*\Z')


class ClusterState(Value, frozen=True):
    """Consecutive readings of a cluster. Only the first and the last have lists of nodes."""

    product: str
    readings: tuple[Reading, ...]
    kubernetes: NamespaceFacts | None = None

    def to_json(self) -> bytes:
        """Return the content of the file."""
        return msgspec.json.encode({MARK: FORMAT, **msgspec.structs.asdict(self)})


def is_state_file(path: Path) -> bool:
    """Return whether a path is an uncompressed file with a saved state, whatever its name."""
    try:
        if not path.is_file():
            return False
        with path.open("rb") as file:
            head = file.read(_END_BYTES)
            file.seek(max(0, path.stat().st_size - _END_BYTES))
            tail = file.read(_END_BYTES)
    except OSError:
        return False
    text = "".join(decode_chunks([head, tail]))
    # If the keys were sorted, the mark is the last one.
    return bool(_FIRST_KEY.match(text) or _LAST_KEY.search(text))


def load_state(path: Path) -> ClusterState:
    """Read a saved state, or raise `ConfigError`."""
    return parse_state(read_text(path, BYTES_MAX), str(path))


def parse_state(text: str, path: str) -> ClusterState:
    """Parse the text of a saved state, or raise a `ConfigError` that names its path."""
    try:
        document = msgspec.json.decode(text, type=dict[str, object])
        if MARK not in document:
            raise ConfigError(f"{path}: the saved state is damaged: it lacks the key {MARK}")
        if (found := document[MARK]) not in range(1, FORMAT + 1):
            raise ConfigError(f"{path}: expected format {FORMAT}, got {found!r}; update swimnomad")
        state = msgspec.convert(document, ClusterState)
    except (msgspec.DecodeError, RecursionError) as error:
        raise ConfigError(f"{path}: the saved state is damaged: {error}") from None
    if state.product not in BY_NAME or BY_NAME[state.product].api is None:
        raise ConfigError(f"{path}: unknown product {state.product!r}")
    if not state.readings or not all(0 < reading.time < 1e11 for reading in state.readings):
        raise ConfigError(f"{path}: the saved state is damaged: it has no valid readings")
    if objects := state.kubernetes:
        resources = {workload.resource for workload in objects.workloads}
        if any(pod.workload not in resources for pod in objects.pods):
            raise ConfigError(f"{path}: the saved state is damaged: a pod has no workload")
        if found in (1, 2) and BY_NAME[state.product].ingesters:
            workloads = tuple(replace(one, is_ingester=None) for one in objects.workloads)
            return replace(state, kubernetes=replace(objects, workloads=workloads))
    return state
