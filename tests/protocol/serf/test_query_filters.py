"""Query filters by node name and tag."""

import time

import pytest

from swimnomad.protocol.serf.query_filters import EXPRESSION_BYTES_MAX, passes, why_invalid
from swimnomad.protocol.wire.serf_bodies import NodeFilter, TagFilter
from swimnomad.protocol.wire.serf_messages import encode_filter

TAGS = {"role": "web", "dc": "dc1"}


def is_for(*filters: NodeFilter | TagFilter) -> bool:
    return passes([encode_filter(one) for one in filters], "n1", TAGS)


def test_query_without_filters_matches_all_nodes() -> None:
    assert is_for()


def test_node_filter_matches_listed_names() -> None:
    assert is_for(NodeFilter(("n0", "n1")))
    assert not is_for(NodeFilter(("n10",)))


@pytest.mark.parametrize(
    ("expression", "matches"),
    [("e", True), ("^e", False), ("^w.b$", True), (r"\Aweb\z", True), ("(?i)WEB", True)],
)
def test_tag_regex_is_unanchored(expression: str, matches: bool) -> None:
    assert is_for(TagFilter("role", expression)) is matches


def test_missing_tag_is_treated_as_empty() -> None:
    assert is_for(TagFilter("build", "^$"))
    assert not is_for(TagFilter("build", "."))


def test_all_filters_must_match() -> None:
    assert is_for(NodeFilter(("n1",)), TagFilter("role", "web"), TagFilter("dc", "1$"))
    assert not is_for(NodeFilter(("n1",)), TagFilter("role", "db"))


@pytest.mark.parametrize("data", [None, b"", b"\x00", b"\x02\x90", b"\x00\xc1"])
def test_malformed_filter_matches_no_node(data: bytes | None) -> None:
    assert not passes([data], "n1", TAGS)


@pytest.mark.parametrize("expression", ["(", "(?=web)", "web" * EXPRESSION_BYTES_MAX])
def test_invalid_regex_matches_no_node_and_reports_error(expression: str) -> None:
    assert why_invalid(expression)
    assert not is_for(TagFilter("role", expression))


def test_pathological_regex_does_not_backtrack() -> None:
    begin = time.process_time()
    tags = {"role": "a" * 400}
    assert not passes([encode_filter(TagFilter("role", "(a*)*(a|a)*$b"))], "n1", tags)
    assert time.process_time() - begin < 5


def test_non_utf8_tag_can_be_matched() -> None:
    tags = {"role": b"w\xffb".decode("utf-8", "surrogateescape")}
    assert passes([encode_filter(TagFilter("role", "^w.b$"))], "n1", tags)
