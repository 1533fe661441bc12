"""Parsing of the member lists and leaders that programs report."""

import pytest

from swimnomad.errors import MalformedMessage
from swimnomad.products.launch import LeaderSource, LogPatterns, MemberSource, expand
from swimnomad.products.listings import member_in_line, parse_leader, parse_members
from swimnomad.protocol.cluster_views import RaftInfo

BOTH_ALIVE = {"a": "alive", "b": "alive"}
ONE_FAILED = {"a": "alive", "b": "failed"}


@pytest.mark.parametrize(
    ("reply", "keys", "expected"),
    [
        (b'["a", "b"]', {}, BOTH_ALIVE),
        (b'\xef\xbb\xbf[{"name": "a"}, {"name": "b"}]\r\n', {}, BOTH_ALIVE),
        (b'{"x": {"y": [{"id": "a"}, {"id": "b"}]}}', {"path": "x.y", "name": "id"}, BOTH_ALIVE),
        (b'{"x": [{"id": "a"}, {"id": "b"}]}', {"path": "$.x[*].id"}, BOTH_ALIVE),
        (b'{"x.y": [["a", "b"]]}', {"path": "$['x.y'][0]"}, BOTH_ALIVE),
        (b'{"a": {"seen": 1}, "b": {"seen": 2}}', {}, BOTH_ALIVE),
        (b'{"a": "Suspect", "b": "DEAD"}', {}, ONE_FAILED),
        (b'{"a": {"ok": true}, "b": {"ok": false}}', {"status": "ok"}, ONE_FAILED),
        (
            b'[{"name": "a", "s": 0}, {"name": "b", "s": 2}]',
            {"status": "s", "alive": ("0",), "failed": ("2",)},
            ONE_FAILED,
        ),
        (b'{"members": null}', {"path": "members"}, {}),
        (b"a\r\n\r\nb\r\n", {}, BOTH_ALIVE),
        (b"a  alive\nb  failed\n", {}, ONE_FAILED),
        (b"", {}, {}),
    ],
)
def test_member_lists_are_parsed(reply, keys, expected):
    members = parse_members(reply, MemberSource(**keys))
    assert {one.name: one.status for one in members} == expected


@pytest.mark.parametrize(
    ("reply", "keys", "error"),
    [
        (b"<html>", {"url": "http://{address}"}, "expected JSON, got '<html>'"),
        (b"[" * 100_000, {}, "expected JSON"),
        (b'{"members": []}', {"path": "member"}, "no key 'member'; the keys are members"),
        (b'{"members": ["a"]}', {}, "'members' holds a list; set `path`"),
        (b'{"members": 3}', {"path": "members"}, "expected a list of members, got 3"),
        (b'[{"Name": "a"}]', {}, "no key 'name'; the keys are Name"),
        (b"[1]", {}, "expected a member's name, got 1"),
        (b'{"a": "zombie"}', {}, "unknown status 'zombie'"),
        (b"usage: node [options]", {}, "unknown status '.options.'"),
    ],
    ids=lambda value: str(value)[:20],
)
def test_invalid_member_lists_are_never_misread(reply, keys, error):
    with pytest.raises(MalformedMessage, match=error):
        parse_members(reply, MemberSource(**keys))


@pytest.mark.parametrize(
    ("reply", "path", "leader"),
    [(b"a\n", "", "a"), (b'"a"', "", "a"), (b'""', "", None), (b'{"l": null}', "l", None)],
)
def test_leader_is_parsed(reply, path, leader):
    assert parse_leader(reply, LeaderSource(path=path)) == RaftInfo(leader, 0, ())


def test_raft_statistics_are_parsed():
    reply = b'{"l": "h:1", "t": "7", "p": "[{ID:x Address:h:1} {ID:y Address:g:1}]"}'
    source = LeaderSource(path="l", term="t", peers="p")
    assert parse_leader(reply, source) == RaftInfo("h:1", 7, ("h:1", "g:1"))


def test_single_departure_pattern_cannot_distinguish_failed_from_left():
    patterns = LogPatterns(r"(\S+) up", r"(\S+) down")
    assert member_in_line("12:00 a down", patterns)[:2] == ("a", "gone")
    assert member_in_line("a down", LogPatterns("(a) up", "(a) down", "(a) bye")).status == "failed"
    assert member_in_line("nothing", patterns) is None


def test_placeholders_are_replaced_once_and_lists_repeat_their_argument():
    values = {"name": "{seed}; $(x)", "seed": ["a", "b"], "peer": []}
    arguments = ["{name}", "-j={seed}", "{peer}", "{{name}}", "${name}", '{"a": {"b": 1}}']
    assert expand(arguments, values) == [
        *("{seed}; $(x)", "-j=a", "-j=b", "{name}", "${name}", '{"a": {"b": 1}}')
    ]
