"""Encodings, compressed files and archives, both valid and corrupt."""

import bz2
import gzip
import io
import json
import lzma
import random
import tarfile
import zipfile
from pathlib import Path

import pytest

from swimnomad.errors import UsageError
from swimnomad.tools.diagnose.diagnosis import diagnose
from swimnomad.tools.diagnose.reading import sources, streams
from swimnomad.tools.diagnose.reading.reader import read_logs
from tests.tools.diagnose.rewritten import INCIDENTS, excerpts

TEXT = (
    "2024-03-01T10:00:00Z [INFO] agent: Synced node info\n"
    "2024-03-01T10:00:01Z [INFO] memberlist: Suspect köln has failed, no acks received\n"
)
DATA = TEXT.encode()
NOISE = random.Random(1).randbytes(20_000)


def tar(files):
    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode="w") as archive:
        for name, data in files.items():
            entry = tarfile.TarInfo(name)
            entry.size = len(data)
            archive.addfile(entry, io.BytesIO(data))
    return buffer.getvalue()


def zipped(files):
    buffer = io.BytesIO()
    with zipfile.ZipFile(buffer, "w", zipfile.ZIP_DEFLATED) as archive:
        for name, data in files.items():
            archive.writestr(name, data)
    return buffer.getvalue()


@pytest.fixture
def save(tmp_path):
    def save(data, name="input"):
        (tmp_path / name).write_bytes(data)
        return tmp_path / name

    return save


SAVED = {
    **{codec: TEXT.encode(codec) for codec in ("utf-8-sig", "utf-16")},
    "utf-16-be": f"\ufeff{TEXT}".encode("utf-16-be"),
    "crlf": DATA.replace(b"\n", b"\r\n"),
    "cr": DATA.replace(b"\n", b"\r"),
    "no-break spaces": TEXT.replace(" ", "\xa0").encode(),
    "no final newline": DATA.rstrip(),
    "colours": DATA.replace(b"[INFO]", b"\x1b[1;34m[INFO]\x1b[0m"),
    "copytruncate": b"\0" * 10_000 + DATA,
    "long line": b"x" * 3_000_000 + DATA,
    "gzip": gzip.compress(DATA),
    "bzip2": bz2.compress(DATA),
    "xz": lzma.compress(DATA),
    "zip": zipped({"logs/": b"", "logs/a.log": DATA, "core": NOISE}),
    "nested": gzip.compress(tar({"../a.log.gz": gzip.compress(DATA), "/core": NOISE})),
}


@pytest.mark.parametrize("data", SAVED.values(), ids=SAVED)
def test_log_parses_identically_in_every_file_format(data, save, tmp_path):
    [logs] = read_logs([save(data)])
    assert [(e.subject, e.line, e.time) for e in logs.events] == [("köln", 2, 1709287201)]
    assert [path.name for path in tmp_path.iterdir()] == ["input"]


@pytest.mark.parametrize("codec", ["cp1252", "utf-16-be"])
def test_other_encoding_is_read_with_a_note_if_that_changes_a_name(codec, save):
    [logs] = read_logs([save(TEXT.encode(codec))])
    assert [(e.subject, e.line, e.time) for e in logs.events] == [("k\ufffdln", 2, 1709287201)]
    assert any(note.endswith("not valid UTF-8; save the file as UTF-8.") for note in logs.notes)
    [logs] = read_logs([save(TEXT.replace("ö", "o").encode(codec))])
    assert [e.subject for e in logs.events] == ["koln"]
    assert not any("UTF-8" in note for note in logs.notes)


def test_consul_debug_archive():
    diagnosis = diagnose(Path(__file__).with_name("archives") / "consul-debug.tar.gz")
    [log] = diagnosis.clusters[0].logs.logs
    assert (log.name, log.address, len(log.files)) == ("db-1", "127.0.0.11", 2)
    events = diagnosis.clusters[0].logs.events
    assert [event.subject for event in events if event.kind == "failed"] == ["db-3"]


def test_nomad_debug_archive(save):
    texts = excerpts(INCIDENTS["nomad-udp-json"].texts)
    names = [file.replace(".log", ".global") for file in texts]
    members = [{"Name": name, "Addr": f"10.77.0.1{name[1]}", "Port": 4648} for name in names]
    files = {"nomad-debug/cluster/members.json": json.dumps({"Members": members}).encode()}
    for name, text in zip(names, texts.values(), strict=True):
        files[f"nomad-debug/server/{name}/monitor.log"] = text.encode()
        files[f"nomad-debug/server/{name}/profile_0000.prof"] = gzip.compress(NOISE)
    [logs] = read_logs([save(gzip.compress(tar(files)))])
    assert [(log.name, log.address) for log in logs.logs] == [
        (member["Name"], member["Addr"]) for member in members
    ]


ARCHIVE = gzip.compress(tar({"a.log": DATA, "core": NOISE}))
BAD = {
    "empty": (b"", "empty"),
    "no gossip": (b"Mar  1 10:00:01 a sshd[9]: Accepted\n", "no gossip messages in 1 line"),
    "info level": (b'level=info msg="Starting Alertmanager"\n', "--log.level=debug"),
    "binary": (NOISE, "a binary file"),
    "journal": (b"LPKSHHRH" + NOISE, "journalctl --file"),
    "zstd": (b"\x28\xb5\x2f\xfd" + NOISE, "zstdcat"),
    "truncated gzip": (ARCHIVE[:10_000], "truncated"),
    "truncated tar": (tar({"a.log": DATA * 100})[:5000], "truncated"),
    "checksum": (ARCHIVE[:-8] + bytes(8), "damaged"),
    "corrupt gzip": (ARCHIVE[:10] + NOISE, "damaged"),
    "corrupt bzip2": (b"BZh9" + NOISE, "damaged"),
    "corrupt zip": (zipped({"a.log": DATA})[:-30], "damaged"),
    "too deep": (tar({"a": tar({"b": tar({"c": tar({"d": tar({"e": DATA})})})})}), "nested"),
}


@pytest.mark.parametrize(("data", "cause"), BAD.values(), ids=BAD)
def test_bad_input_error_includes_file_name_and_reason(data, cause, save):
    with pytest.raises(UsageError, match=f"input: .*{cause}"):
        read_logs([save(data)])


def test_corrupt_file_among_valid_files_is_skipped_entirely(save, tmp_path):
    save(DATA, "a.log")
    save(ARCHIVE[:10_000], "b.tar.gz")
    [logs] = read_logs([tmp_path])
    assert (len(logs.events), logs.lines) == (1, 2)
    assert "b.tar.gz: the archive is truncated" in logs.notes[0]


def test_missing_paths_and_empty_directories_are_errors(tmp_path):
    with pytest.raises(UsageError, match="no such file"):
        read_logs([tmp_path / "missing"])
    with pytest.raises(UsageError, match="no readable files"):
        read_logs([tmp_path])


def test_the_size_limit_applies_to_the_unpacked_content(save, monkeypatch):
    monkeypatch.setattr(sources, "UNPACKED_BYTES_MAX", 1000)
    assert read_logs([save(DATA * 10)])
    with pytest.raises(UsageError, match="exceeds the limit"):
        read_logs([save(gzip.compress(DATA * 10))])


def test_an_oversized_member_is_rejected_before_it_is_read(save):
    entry = tarfile.TarInfo("a.log")
    entry.size = 5 << 30
    with pytest.raises(UsageError, match="exceeds the limit of 4 GiB"):
        read_logs([save(entry.tobuf())])


def test_too_many_gossip_lines_with_one_timestamp_are_rejected(save, monkeypatch):
    monkeypatch.setattr(streams, "EVENTS_MAX", 5)
    with pytest.raises(UsageError, match="input:12: the logs exceed the limit of 5 gossip lines"):
        read_logs([save(DATA * 10)])


def test_progress_is_measured_in_on_disk_bytes(save):
    calls = []
    read_logs([save(ARCHIVE, "a"), save(DATA, "b")], progress=lambda *call: calls.append(call))
    assert calls[-1] == (len(ARCHIVE) + len(DATA),) * 2
