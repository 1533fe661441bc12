"""A copy-on-write overlay on a shared mapping."""

from copy import copy
from types import MappingProxyType

from hypothesis import given
from hypothesis import strategies as st

from swimnomad.base.overlay import Overlay

KEYS = "abcde"
BASE = MappingProxyType({"a": 1, "b": 2, "c": 3})


@given(st.lists(st.tuples(st.sampled_from(KEYS), st.none() | st.integers(0, 3))))
def test_overlay_behaves_like_a_copy_of_its_base(changes):
    overlay, plain = Overlay(BASE), dict(BASE)
    for key, value in changes:
        earlier, earlier_items = copy(overlay), list(plain.items())
        if value is None:
            assert overlay.pop(key, None) == plain.pop(key, None)
        else:
            overlay[key] = plain[key] = value
        assert list(earlier.items()) == earlier_items
        assert earlier.find(key) == dict(earlier_items).get(key)
        assert list(overlay.items()) == list(plain.items())
        assert (list(overlay), len(overlay)) == (list(plain), len(plain))
        for one in KEYS:
            assert (one in overlay, overlay.get(one, -1)) == (one in plain, plain.get(one, -1))
            assert overlay.find(one) == plain.get(one)
            assert one in overlay.changed_keys() or plain.get(one) == BASE.get(one)
    assert set(overlay.changed_keys()) <= {key for key, _ in changes}
