"""Binary and text profiles, checked with `go tool pprof` if it is installed."""

import gzip
from pathlib import Path

import pytest

from swimnomad.nomad.telemetry.pprof import CodeFrame, Samples, encode_samples, samples_text
from tests.go_tool import pprof_top

MAIN = CodeFrame("app.main", "app.py", 40, 30)
WORK = CodeFrame("app.Worker.work", "app.py", 300, 290)
OTHER_LINE = CodeFrame("app.Worker.work", "app.py", 301, 290)

CPU = Samples(
    kinds=(("samples", "count"), ("cpu", "nanoseconds")),
    stacks={
        (WORK, MAIN): (20, 200_000_000),
        (OTHER_LINE, MAIN): (9, 90_000_000),
        (MAIN,): (1, 10_000_000),
    },
    period_kind=("cpu", "nanoseconds"),
    period=10_000_000,
    time_ns=1_700_000_000_000_000_000,
    duration_ns=1_500_000_000,
)


@pytest.mark.needs("go")
def test_go_pprof_reads_functions_times_and_duration(tmp_path: Path) -> None:
    (tmp_path / "profile").write_bytes(encode_samples(CPU))
    shown = pprof_top(tmp_path / "profile")
    assert "Type: cpu" in shown
    assert "Duration: 1.50s, Total samples = 300ms" in shown
    functions = {line.split()[-1]: line.split() for line in shown.splitlines()[-2:]}
    assert functions["app.Worker.work"][0] == "290ms"
    assert functions["app.main"][3] == "300ms"
    lines = pprof_top(tmp_path / "profile", "-lines")
    assert "app.Worker.work app.py:300" in lines
    assert "app.Worker.work app.py:301" in lines


@pytest.mark.needs("go")
def test_go_pprof_reads_text_count_profile(tmp_path: Path) -> None:
    tasks = Samples((("goroutine", "count"),), {(WORK, MAIN): (3,)}, ("goroutine", "count"))
    (tmp_path / "goroutine").write_text(samples_text("goroutine", tasks))
    assert "accounting for 3, 100% of 3 total" in pprof_top(tmp_path / "goroutine")


def test_profile_file_is_deterministic() -> None:
    assert encode_samples(CPU) == encode_samples(CPU)
    empty = Samples((("mutex", "count"),), {}, ("mutex", "count"))
    assert gzip.decompress(encode_samples(empty)).endswith(b"2\x002\x05mutex2\x05count2\x06python")


def test_text_profile_lists_largest_sample_first() -> None:
    kinds = (("inuse_objects", "count"), ("inuse_space", "bytes"))
    heap = Samples(kinds, {(MAIN,): (9, 90), (WORK, MAIN): (1, 1000)}, ("space", "bytes"))
    assert samples_text("heap", heap) == (
        "heap profile: 10: 1090 [10: 1090] @ heap/1\n"
        "1: 1000 [1: 1000] @ 0x1 0x2\n"
        "#\t0x1\tapp.Worker.work+0x0\tapp.py:300\n"
        "#\t0x2\tapp.main+0x0\tapp.py:40\n\n"
        "9: 90 [9: 90] @ 0x2\n"
        "#\t0x2\tapp.main+0x0\tapp.py:40\n\n"
    )
    empty = Samples((("threadcreate", "count"),), {}, ("threadcreate", "count"))
    assert samples_text("threadcreate", empty) == "threadcreate profile: total 0\n"
