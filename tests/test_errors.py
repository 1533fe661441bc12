"""The package's exception classes."""

import pickle

import pytest

from swimnomad.errors import OperationError


@pytest.mark.parametrize("may_have_happened", [False, True])
def test_pickling_preserves_may_have_happened_flag(may_have_happened):
    error = OperationError("no answer", may_have_happened=may_have_happened)
    copy = pickle.loads(pickle.dumps(error))
    assert (type(copy), str(copy)) == (OperationError, "no answer")
    assert copy.may_have_happened is may_have_happened
