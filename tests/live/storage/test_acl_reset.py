"""The `acl-bootstrap-reset` file, which lets an operator bootstrap ACLs again."""

import codecs
from pathlib import Path
from typing import Any

import pytest

from swimnomad.live.storage.acl_reset import RESET_FILE, reset_index
from swimnomad.nomad.config.agent import AgentConfig


def read(folder: Path, content: bytes | None) -> tuple[int, list[Any]]:
    """Return the reset index that a server reads, and its log lines."""
    config = AgentConfig(data_dir=str(folder))
    if content is not None:
        (folder / "server").mkdir()
        (folder / "server" / RESET_FILE).write_bytes(content)
    lines: list[Any] = []
    found = reset_index(config, lambda level, module, message, **pairs: lines.append(pairs))
    return found, lines


@pytest.mark.parametrize(
    "content",
    [
        b"6",
        b"6\n",
        b" 6 \r\n",
        codecs.BOM_UTF8 + b"6",
        codecs.BOM_UTF16_LE + "6\r\n".encode("utf-16-le"),
        b"6 (from the refusal)",
    ],
)
def test_reset_index_is_read_in_any_encoding(tmp_path: Path, content: bytes) -> None:
    assert read(tmp_path, content) == (6, [])


@pytest.mark.parametrize("content", [b"", b"six", b"-6", b"\xff\xff", b"9" * 30, b"6" * 5_000])
def test_invalid_reset_file_is_ignored_and_logged(tmp_path: Path, content: bytes) -> None:
    found, lines = read(tmp_path, content)
    assert found == 0
    assert len(lines) == 1
    assert RESET_FILE in str(lines[0])


def test_reset_requires_file_and_data_directory(tmp_path: Path) -> None:
    assert read(tmp_path, None) == (0, [])
    assert reset_index(AgentConfig(), lambda *_: None) == 0
