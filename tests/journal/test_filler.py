"""A journal abbreviates the zeros that stand for an application's data, and still replays."""

import json

import pytest
from hypothesis import given
from hypothesis import strategies as st

from swimnomad.errors import UsageError
from swimnomad.journal.hex_text import from_text, to_text, written_out
from swimnomad.journal.rendering import render_number
from swimnomad.journal.replay import replay
from swimnomad.scenario.files.loader import load_text
from swimnomad.scenario.launching.building import RunOptions
from swimnomad.scenario.run import run_scenario

PARTS = st.lists(st.binary(max_size=40) | st.integers(0, 5000).map(bytes), max_size=6)


@given(PARTS.map(b"".join))
def test_bytes_survive_their_text(data):
    assert from_text(to_text(data)) == data
    assert written_out(to_text(data)) == data.hex()


@pytest.mark.parametrize(
    ("data", "text"), [(b"\1" + bytes(32) + b"\2", "01(32)02"), (bytes(31), "00" * 31)]
)
def test_only_a_long_run_of_zeros_is_abbreviated(data, text):
    assert to_text(data) == text


@given(st.floats(allow_nan=False, allow_infinity=False) | st.integers(0, 10**9))
def test_number_is_written_as_python_writes_it(number):
    assert render_number(number) == repr(number)


def journal_of(tmp_path, state):
    text = f"""
    cluster: {{product: memberlist, nodes: 3, state: {state}, start: converged}}
    steps: [broadcast: {{rate: 1, size: 300B, for: 2s}}]
    duration: 31s
    """
    run_scenario(load_text(text), 1, RunOptions(journal_path=tmp_path / state))
    return (tmp_path / state).read_text().splitlines(keepends=True)


def test_size_of_a_journal_does_not_depend_on_the_size_of_the_state(tmp_path):
    small, large = journal_of(tmp_path, "1kB"), journal_of(tmp_path, "1MB")
    assert sum(map(len, large)) < 1.1 * sum(map(len, small))
    assert replay(large, "node-1").difference is None


def test_earlier_format_replays_with_its_zeros_written_out(tmp_path):
    header, *lines = journal_of(tmp_path, "1kB")
    plain = list(map(written_out, lines))
    assert plain != lines
    earlier = json.dumps(json.loads(header) | {"journal": 9}) + "\n"
    assert replay([earlier, *plain], "node-1").difference is None
    assert replay([header, *plain], "node-1").difference is not None


def test_run_of_zeros_that_would_fill_the_memory_is_rejected(tmp_path):
    lines = journal_of(tmp_path, "1kB")
    huge = '"DatagramReceived","data":"' + "(999999999)" * 99
    damaged = [line.replace('"DatagramReceived","data":"', huge) for line in lines]
    with pytest.raises(UsageError, match=r"line \d+: .* more than 1,073,741,824 zero bytes"):
        replay(damaged, "node-1")
