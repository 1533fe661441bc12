"""`swimnomad operator snapshot`, tested against a fake agent."""

import stat
from pathlib import Path

import pytest

from swimnomad.base.names import Address
from swimnomad.nomad.interfaces.raft_api import RaftPeer, SavedSnapshot
from swimnomad.nomad.state.archive import digest_of, pack
from swimnomad.nomad.state.commands import RegisterNode
from swimnomad.nomad.state.store import StateStore
from tests.cli.cli_support import CommandLine, Reply, fake_agent
from tests.nomad.consensus_fakes import apply
from tests.nomad.state.state_support import node

GET, PUT = "GET /v1/operator/snapshot", "PUT /v1/operator/snapshot"
GROUP = ("operator", "snapshot")


def packed() -> bytes:
    state = StateStore()
    apply(state, RegisterNode(node(1)))
    peers = (RaftPeer("a", Address("192.0.2.1", 4647)),)
    return pack(SavedSnapshot(1, 2, peers, state.snapshot()), 1_700_000_000)


ARCHIVE = packed()


@pytest.fixture
def swimnomad(capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch) -> CommandLine:
    return CommandLine(capsys, monkeypatch)


def answer(digest: str) -> Reply:
    return Reply(200, ARCHIVE, "application/x-gzip", {"Digest": digest} if digest else {})


def test_snapshot_is_readable_only_by_its_owner(swimnomad: CommandLine, tmp_path: Path) -> None:
    file = tmp_path / "backup.snap"
    with fake_agent({GET: answer(digest_of(ARCHIVE))}) as agent:
        words = (*GROUP, "save", "-stale", str(file), "--address", agent.address)
        outcome = swimnomad(*words)
        assert (outcome.status, outcome.out) == (0, f"State file written to {file}\n")
        assert file.read_bytes() == ARCHIVE
        assert stat.S_IMODE(file.stat().st_mode) == 0o600
        swimnomad(*words).assert_usage_error(str(file), "already exists")
        nowhere = str(tmp_path / "no" / "x.snap")
        outcome = swimnomad(*GROUP, "save", nowhere, "--address", agent.address)
        outcome.assert_usage_error(nowhere, "does not exist")
    assert [request.query for request in agent.requests] == [[("stale", "")]]


def test_default_snapshot_name_matches_nomad_format(
    swimnomad: CommandLine, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    with fake_agent({GET: answer(digest_of(ARCHIVE))}) as agent:
        outcome = swimnomad(*GROUP, "save", "--json", "--address", agent.address)
    (file,) = tmp_path.iterdir()
    assert file.match("nomad-state-????????-*.snap")
    assert outcome.json() == {"File": file.name, "Bytes": len(ARCHIVE)}


@pytest.mark.parametrize(
    ("given", "words"),
    [
        (answer("sha-256=x"), "checksum mismatch"),
        (answer(""), "no Digest header"),
        (Reply(200, b"hi", "", {"Digest": digest_of(b"hi")}), "not a snapshot"),
        (Reply(403, b"Permission denied"), "Permission denied"),
    ],
)
def test_incomplete_snapshot_is_not_written(
    swimnomad: CommandLine, tmp_path: Path, given: Reply, words: str
) -> None:
    with fake_agent({GET: given}) as agent:
        outcome = swimnomad(
            *GROUP, "save", str(tmp_path / "backup.snap"), "--address", agent.address
        )
    assert outcome.status == 1
    outcome.assert_refusal(words)
    assert not list(tmp_path.iterdir())


def test_snapshot_inspect_needs_no_agent(swimnomad: CommandLine, tmp_path: Path) -> None:
    file = tmp_path / "backup.snap"
    file.write_bytes(ARCHIVE)
    shown = swimnomad(*GROUP, "inspect", str(file)).out
    assert "ID       = 2-1-1700000000000\n" in shown
    assert "Nodes    = 1\n" in shown
    assert swimnomad(*GROUP, "inspect", "--json", str(file)).json()["Index"] == 1
    file.write_bytes(ARCHIVE[:-9])
    outcome = swimnomad(*GROUP, "inspect", str(file))
    assert outcome.status == 1
    outcome.assert_refusal(str(file), "truncated")
    swimnomad(*GROUP, "inspect", str(tmp_path)).assert_usage_error("is not a regular file")
    swimnomad(*GROUP, "inspect", str(tmp_path / "x")).assert_usage_error("cannot be read")


def test_restore_requires_intact_snapshot(swimnomad: CommandLine, tmp_path: Path) -> None:
    file = tmp_path / "backup.snap"
    file.write_bytes(ARCHIVE)
    with fake_agent({PUT: Reply(200)}) as agent:
        words = (*GROUP, "restore", str(file), "--address", agent.address)
        assert swimnomad(*words).out == "Snapshot restored\n"
        file.write_bytes(ARCHIVE[:-9])
        swimnomad(*words).assert_refusal("truncated")
    assert [request.body for request in agent.requests] == [ARCHIVE]


def test_failed_restore_is_reported(swimnomad: CommandLine, tmp_path: Path) -> None:
    file = tmp_path / "backup.snap"
    file.write_bytes(ARCHIVE)
    for text, is_certain in (("the state was not replaced: x", True), ("leadership lost", False)):
        with fake_agent({PUT: Reply(500, text.encode())}) as agent:
            outcome = swimnomad(*GROUP, "restore", str(file), "--address", agent.address)
        assert outcome.status == 1
        assert ("outcome unknown" in outcome.err) is not is_certain
