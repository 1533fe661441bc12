"""Chunks preserve the data, and their size does not grow with it."""

import random

import pytest

from swimnomad.nomad.state.chunks import CHUNK_BYTES, ChunkWriter, split


@pytest.mark.parametrize("size", [0, 1, CHUNK_BYTES, 3 * CHUNK_BYTES + 1])
@pytest.mark.parametrize("start", [0, 24])
def test_split_returns_data_after_start(size, start):
    data = random.Random(1).randbytes(size)
    chunks = list(split(data, start))
    assert b"".join(chunks) == data[start:]
    assert all(0 < len(chunk) <= CHUNK_BYTES for chunk in chunks)


def test_writer_merges_small_writes_into_bounded_chunks():
    rng, file = random.Random(1), ChunkWriter()
    records = [rng.randbytes(1000) for _ in range(3500)]
    for record in records:
        assert file.write(record) == len(record)
    chunks = file.chunks()
    assert b"".join(chunks) == b"".join(records)
    assert len(chunks) == 4
    assert max(map(len, chunks)) < CHUNK_BYTES + 1000
