"""The C encoder produces the same bytes as the Python encoder."""

import random

import pytest

from swimnomad.protocol.wire import lzw
from swimnomad.protocol.wire.compression import wrap_if_shorter

pytestmark = [pytest.mark.needs("compiler"), pytest.mark.smoke]


def messages():
    # No byte pair repeats, so each byte takes one code. The sizes straddle each change of code
    # width and each table reset.
    unique = bytes(i * step & 255 for step in range(1, 256, 2) for i in range(256))
    for edge in (3, 255, 767, 1791, 3838, 3838 + 255, 7676):
        yield from (unique[:size] for size in range(edge - 3, edge + 4))
    rng = random.Random(1)
    for letters in (1, 2, 5, 256):
        for size in (*range(1, 150), 1400, 100_000):
            yield bytes(rng.choices(range(letters), k=size))


def test_c_and_python_encoders_produce_identical_output(monkeypatch):
    assert lzw.native_compress is not None, "`python scripts/compile_core.py` builds it"
    in_c = [(lzw.compress(one), wrap_if_shorter(one)) for one in messages()]
    monkeypatch.setattr(lzw, "native_compress", None)
    assert [(lzw.compress(one), wrap_if_shorter(one)) for one in messages()] == in_c


def test_c_encoder_accepts_only_bytes():
    with pytest.raises(TypeError, match="expected bytes"):
        lzw.native_compress("text")
