from pathlib import Path

import pytest

from swimnomad.live.logs import log_tail
from swimnomad.live.logs.log_tail import LogReader, last_lines


@pytest.mark.parametrize(
    ("text", "count", "expected"),
    [
        ("", 3, []),
        ("a\n", 0, []),
        ("a\nb\nc\n", 2, ["b", "c"]),
        ("a\nb\nc", 2, ["b", "c"]),
        ("a\nb\n", 9, ["a", "b"]),
        ("a\n\n\n", 2, ["", ""]),
        ("\n", 1, [""]),
    ],
)
@pytest.mark.parametrize("block", [1, 2, 65536])
def test_tail_returns_last_lines(
    text: str, count: int, expected: list[str], block: int, tmp_path: Path, monkeypatch
) -> None:
    monkeypatch.setattr(log_tail, "_BLOCK_BYTES", block)
    (tmp_path / "log").write_text(text)
    assert last_lines(tmp_path / "log", count) == expected


def test_terminal_control_characters_are_escaped(tmp_path: Path) -> None:
    (tmp_path / "log").write_bytes(b"\x1b[2J\tred\x07 \xff \xc3\xa9 \xe2\x80\xae\r\n")
    assert last_lines(tmp_path / "log", 1) == ["\\x1b[2J\tred\\x07 \\xff é \\u202e"]


def test_appended_lines_are_read_only_once_complete(tmp_path: Path) -> None:
    with (tmp_path / "log").open("w") as log, LogReader(tmp_path / "log", 0) as reader:

        def after(text: str) -> list[str]:
            log.write(text)
            log.flush()
            return list(reader.new_lines())

        assert after("one\ntw") == ["one"]
        assert after("") == []
        assert after("o\nthree") == ["two"]
        assert list(reader.last_line()) == ["three"]


def test_unterminated_line_is_shown_in_chunks(tmp_path: Path, monkeypatch) -> None:
    monkeypatch.setattr(log_tail, "_LINE_BYTES_MAX", 3)
    (tmp_path / "log").write_text("abcdef")
    with LogReader(tmp_path / "log", 1) as reader:
        assert list(reader.new_lines()) == ["abcdef"]
