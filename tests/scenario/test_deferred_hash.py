import pickle

import msgspec
import pytest
from msgspec.structs import replace

from swimnomad.scenario.deferred_hash import with_deferred_hash
from swimnomad.scenario.files.loader import load_scenario
from swimnomad.scenario.run import run_scenario


@pytest.fixture(scope="module")
def hashed(tmp_path_factory):
    path = tmp_path_factory.mktemp("hash") / "quiet.yaml"
    path.write_text("cluster: {nodes: 3}\nduration: 5s\nexpect: [converged]\n")
    return run_scenario(load_scenario(path, "sim"))


def test_reading_the_hash_lazily_triggers_a_single_rerun(hashed):
    repeats = []
    result = with_deferred_hash(
        replace(hashed, journal_sha256=None), lambda: repeats.append(1) or hashed
    )
    assert (result.passed, result.checks, repeats) == (True, hashed.checks, [])
    assert result.journal_sha256 == replace(result, seed=2).journal_sha256 == hashed.journal_sha256
    assert repeats == [1]


@pytest.mark.parametrize(
    "read",
    [
        lambda result: result,
        lambda result: result.to_json(),
        repr,
        lambda result: pickle.loads(pickle.dumps(result)),
        msgspec.json.encode,
        msgspec.to_builtins,
    ],
)
def test_deferred_result_equals_eager_result(hashed, read):
    def deferred():
        return with_deferred_hash(replace(hashed, journal_sha256=None), lambda: hashed)

    assert read(deferred()) == read(hashed) == read(deferred())
    assert read(deferred()) == read(deferred())
    assert read(deferred()) != read(replace(hashed, journal_sha256="0" * 64))
