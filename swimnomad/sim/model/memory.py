"""Arrays whose memory comes directly from the operating system, and can be returned in parts."""

import math
import mmap
import sys
from contextlib import suppress
from typing import Any

import numpy as np
from numpy.typing import NDArray

MAPPED_BYTES_MIN = 1 << 16
"""The size below which numpy allocates an array."""


def zeros(length: int, dtype: np.dtype[Any]) -> NDArray[Any]:
    """Return an array of zeros. A large one starts at a page, and costs no memory until it is used.

    It gets huge pages if possible, because they make random reads faster.
    """
    size = length * dtype.itemsize
    if size < MAPPED_BYTES_MIN or sys.platform != "linux":
        return np.zeros(length, dtype)
    try:
        pages = mmap.mmap(-1, size, flags=mmap.MAP_PRIVATE)
    except OSError as error:
        raise MemoryError(f"cannot allocate {size:,} bytes: {error.strerror}") from None
    with suppress(OSError):  # The kernel may have no huge pages.
        pages.madvise(mmap.MADV_HUGEPAGE)
    return np.ndarray(length, dtype, pages)


def release(array: NDArray[Any], start: int) -> None:
    """Free the memory of an array from `zeros` from an index on. Those values are then lost."""
    if sys.platform == "linux" and isinstance(array.base, mmap.mmap):
        offset = math.ceil(start * array.itemsize / mmap.PAGESIZE) * mmap.PAGESIZE
        if offset < array.nbytes:
            array.base.madvise(mmap.MADV_DONTNEED, offset)
