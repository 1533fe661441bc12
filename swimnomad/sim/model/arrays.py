"""The array types with which callers read the model."""

from typing import Any

import numpy as np
from numpy.typing import NDArray

Ints = NDArray[np.signedinteger[Any]]
Mask = NDArray[np.bool_]
Times = NDArray[np.floating[Any]]
"""Seconds since the start of the run; infinity means never."""
Records = NDArray[np.void]
"""A table of one of the structs in `loops/layout.py`, with a column for each field."""


def where(mask: Mask) -> Ints:
    """Return the indices at which a one-dimensional mask is true."""
    return mask.nonzero()[0]
