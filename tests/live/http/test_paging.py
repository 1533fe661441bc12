"""Pagination of lists."""

from urllib.parse import urlencode

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from swimnomad.base.incremental import run_now
from swimnomad.live.http.calls import QueryParameters
from swimnomad.live.http.paging import select_page
from swimnomad.nomad.interfaces.failures import RequestFailed


def page_of(ids, **parameters):
    query = QueryParameters(urlencode(parameters).encode())
    page, headers = run_now(select_page(ids, query, str, lambda each: {"ID": each}))
    return page, headers.get("x-nomad-nexttoken")


@pytest.mark.parametrize(
    ("parameters", "page", "token"),
    [
        ({}, "abde", None),
        ({"per_page": 0, "filter": "", "next_token": ""}, "abde", None),
        ({"per_page": 2}, "ab", "d"),
        ({"per_page": 2, "next_token": "d"}, "de", None),
        ({"per_page": 1, "next_token": "c"}, "d", "e"),
        ({"next_token": "f"}, "", None),
        ({"per_page": 1, "filter": "ID != b"}, "a", "d"),
        ({"per_page": 1, "filter": "ID == b"}, "b", None),
    ],
)
def test_pagination_returns_page_and_next_token(parameters, page, token):
    assert page_of("abde", **parameters) == (list(page), token)


@settings(max_examples=30)
@given(st.sets(st.text(min_size=1)).map(sorted), st.integers(1, 4))
def test_pagination_returns_each_row_once(ids, per_page):
    seen, token = page_of(ids, per_page=per_page)
    while token and len(seen) <= len(ids):
        assert all("!" <= character <= "~" for character in token)
        page, token = page_of(ids, per_page=per_page, next_token=token)
        seen += page
    assert seen == ids


@pytest.mark.parametrize(
    ("name", "value"), [("per_page", -1), ("per_page", "x"), ("per_page", 2**31), ("filter", "(")]
)
def test_invalid_parameter_is_rejected_even_for_empty_list(name, value):
    with pytest.raises(RequestFailed, match=name) as raised:
        page_of([], **{name: value})
    assert raised.value.status == 400
