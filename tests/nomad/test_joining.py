"""Parsing and resolving join addresses, and reporting the results."""

import pytest
import trio
from hypothesis import given, settings
from hypothesis import strategies as st

from swimnomad.base.names import Address
from swimnomad.nomad.gossip.joining import (
    BadAddress,
    JoinReport,
    WrittenAddress,
    find_targets,
    report,
    split_address,
)
from swimnomad.nomad.interfaces.failures import errors_text
from swimnomad.protocol.swim.events import JoinFinished
from swimnomad.protocol.swim.inputs import JoinTarget
from tests.protocol.swim.swim_vectors import scripts


@pytest.mark.parametrize(
    ("text", "parts"),
    [
        ("10.0.0.1", ("", "10.0.0.1", 4648)),
        ("10.0.0.1:99", ("", "10.0.0.1", 99)),
        ("s1.global/10.0.0.1", ("s1.global", "10.0.0.1", 4648)),
        ("s1/host.test:1", ("s1", "host.test", 1)),
        ("host.test", ("", "host.test", 4648)),
        ("[::1]:99", ("", "::1", 99)),
        ("[::1]", ("", "::1", 4648)),
        ("fe80::1", ("", "fe80::1", 4648)),
        ("", ("", "", 4648)),
    ],
)
def test_address_is_split_into_name_host_and_port(text: str, parts: tuple[str, str, int]) -> None:
    """join-7, gossip-44"""
    assert split_address(text, 4648) == WrittenAddress(*parts)


def test_default_port_is_added_like_memberlist() -> None:
    (rows,) = scripts("address-port")
    for row in rows:
        written = split_address(row["in"], 7946)
        assert str(Address(written.host, written.port)) == row["out"], row


@pytest.mark.parametrize(
    ("text", "words"),
    [
        ("/10.0.0.1", "empty node name provided"),
        ("host:", 'strconv.ParseUint: parsing "": invalid syntax'),
        ("host:-1", 'strconv.ParseUint: parsing "-1": invalid syntax'),
        ("host:65536", 'strconv.ParseUint: parsing "65536": value out of range'),
        ("host:" + "9" * 30, f'strconv.ParseUint: parsing "{"9" * 30}": value out of range'),
    ],
)
def test_invalid_address_error_matches_upstream(text: str, words: str) -> None:
    """gossip-44"""
    with pytest.raises(BadAddress) as caught:
        split_address(text, 4648)
    assert str(caught.value) == words


@settings(deadline=None)
@given(st.text(alphabet="a1.:[]/٣", max_size=20))
def test_arbitrary_text_is_parsed_or_rejected(text: str) -> None:
    try:
        written = split_address(text, 4648)
    except BadAddress:
        return
    assert 0 <= written.port <= 65_535


async def resolve(host: str, port: int) -> list[str]:
    await trio.lowlevel.checkpoint()
    match host:
        case "two.test":
            return ["10.0.0.1", "10.0.0.2"]
        case "none.test":
            return []
        case "odd.test":
            raise OSError(-3, "Temporary failure in name resolution")
        case "label.test":
            raise UnicodeError("label too long")
        case _:
            raise OSError(-2, "Name or service not known")


async def test_every_resolved_address_is_a_join_target() -> None:
    found = await find_targets(["n/two.test:7", "::1"], 4648, resolve)
    assert found == [
        JoinTarget(Address("10.0.0.1", 7), "n"),
        JoinTarget(Address("10.0.0.2", 7), "n"),
        JoinTarget(Address("::1", 4648)),
    ]


async def test_unresolvable_name_reports_reason() -> None:
    """join-3"""
    names = ["none.test", "odd.test", "label.test", "nope.test", ""]
    assert await find_targets(names, 4648, resolve) == [
        "Failed to resolve none.test: lookup none.test: no such host",
        "Failed to resolve odd.test: lookup odd.test: Temporary failure in name resolution",
        "Failed to resolve label.test: lookup label.test: no such host",
        "Failed to resolve nope.test: lookup nope.test: no such host",
        "Failed to resolve : lookup : no such host",
    ]


FIRST, SECOND = JoinTarget(Address("10.0.0.1", 1)), JoinTarget(Address("::1", 1))


def test_one_successful_join_suppresses_errors() -> None:
    """join-5"""
    outcome = JoinFinished(1, 1, ((FIRST, "refused"),))
    assert report([FIRST, "bad", SECOND], outcome) == JoinReport(1, "")


def test_failures_are_listed_in_address_order() -> None:
    """join-4"""
    outcome = JoinFinished(1, 0, ((FIRST, "refused"), (SECOND, "late")))
    assert report([FIRST, "bad", SECOND], outcome) == JoinReport(
        0,
        "3 errors occurred:\n\t* Failed to join 10.0.0.1: refused\n\t* bad\n"
        "\t* Failed to join ::1: late\n\n",
    )


def test_only_lookup_errors_are_reported_without_targets() -> None:
    assert report(["bad"], None) == JoinReport(0, "1 error occurred:\n\t* bad\n\n")


def test_error_format_matches_upstream() -> None:
    assert errors_text(["a"]) == "1 error occurred:\n\t* a\n\n"
    assert errors_text(["a", "b"]) == "2 errors occurred:\n\t* a\n\t* b\n\n"
