"""Atomic file writes."""

import os
import stat
from pathlib import Path

import pytest

from swimnomad.live.runtime.whole_file import write_whole


def test_replacement_file_has_its_own_mode(tmp_path: Path) -> None:
    path = tmp_path / "keys"
    path.write_text("old")
    path.chmod(0o644)
    write_whole(path, b"new")
    assert path.read_bytes() == b"new"
    assert stat.S_IMODE(path.stat().st_mode) == 0o600
    assert list(tmp_path.iterdir()) == [path]


def test_file_is_synced_before_rename_and_directory_is_synced_after(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Otherwise a power failure could leave an empty file, or a server without its ID."""
    synced = []
    fsync = os.fsync

    def note(descriptor: int) -> None:
        synced.append((Path(f"/proc/self/fd/{descriptor}").readlink(), path.exists()))
        fsync(descriptor)

    path = tmp_path / "node-id"
    monkeypatch.setattr(os, "fsync", note)
    write_whole(path, b"new")
    (draft, was_there), (folder, is_there) = synced
    assert (draft.parent, was_there) == (tmp_path, False)
    assert (folder, is_there) == (tmp_path, True)


def test_failed_write_leaves_original_unchanged(tmp_path: Path) -> None:
    path = tmp_path / "folder"
    path.mkdir()
    with pytest.raises(IsADirectoryError):
        write_whole(path, b"new")
    assert list(tmp_path.iterdir()) == [path]
