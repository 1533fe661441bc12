"""The package's exception classes."""

import pickle

import pytest

from swimnomad.errors import MalformedDocument, OperationError, OutOfRange
from swimnomad.tools.sweep.settings import SettingError


@pytest.mark.parametrize("may_have_happened", [False, True])
def test_pickling_preserves_may_have_happened_flag(may_have_happened):
    error = OperationError("no answer", may_have_happened=may_have_happened)
    copy = pickle.loads(pickle.dumps(error))
    assert (type(copy), str(copy)) == (OperationError, "no answer")
    assert copy.may_have_happened is may_have_happened


@pytest.mark.parametrize(
    ("error", "text"),
    [
        (OutOfRange("loss", 1.5, 0.0, 1.0), "loss must be 0 to 1, got 1.5"),
        (MalformedDocument("a.yaml:3", "not YAML"), "a.yaml:3: not YAML"),
        (SettingError("cluster.nodse", "unknown key"), "--set cluster.nodse: unknown key"),
    ],
)
def test_pickling_preserves_fields_and_text(error, text):
    copy = pickle.loads(pickle.dumps(error))
    assert (type(copy), vars(copy), str(copy)) == (type(error), vars(error), text)
