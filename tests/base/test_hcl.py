"""Parsing HCL 1 and JSON into trees with line numbers."""

import json
from contextlib import suppress

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from swimnomad.base.hcl import DEPTH_MAX, Leaf, Object, parse, plain
from swimnomad.errors import ConfigError


def test_blocks_assignments_and_labels_become_objects() -> None:
    text = """
    name = "s1"  region = "global" # two on a line
    server { enabled = true, retry_join = ["a", "b",] }
    plugin "docker" { config { port = 0x10 } }
    plugin "exec" {}
    """
    assert plain(parse(text)) == {
        "name": "s1",
        "region": "global",
        "server": {"enabled": True, "retry_join": ["a", "b"]},
        "plugin": [{"docker": {"config": {"port": 16}}}, {"exec": {}}],
    }


def test_keys_may_be_quoted() -> None:
    assert plain(parse('headers { "X-Foo" = "bar" }')) == {"headers": {"X-Foo": "bar"}}


def test_all_three_comment_styles_are_skipped() -> None:
    assert plain(parse("# a\n// b\n/* c\nd */ x = 1")) == {"x": 1}


@pytest.mark.parametrize("end", ["\r", "\r\n"])
def test_comment_ends_at_any_line_ending(end: str) -> None:
    text = end.join(["# one", "a = 1 // two", "b = <<-E", "  x", "  y", "  E", ""])
    assert plain(parse(text)) == {"a": 1, "b": "x\ny\n"}


def test_heredoc_is_split_only_at_line_endings() -> None:
    text = "a = <<-E\n  x\x0by\u2028z\n  E\n"
    assert plain(parse(text)) == {"a": "x\x0by\u2028z\n"}


def test_numbers_keep_their_type() -> None:
    assert plain(parse("a = -3\nb = 1.5\nc = 2e3\nd = 0x1F")) == {
        "a": -3,
        "b": 1.5,
        "c": 2000.0,
        "d": 31,
    }


def test_strings_decode_escapes_and_preserve_interpolations() -> None:
    text = r'a = "tab\there \"q\" \u00e9 \x41 \101"' + '\nb = "${env["HOME"]}/x"'
    assert plain(parse(text)) == {"a": 'tab\there "q" é A A', "b": '${env["HOME"]}/x'}


def test_only_indented_heredoc_is_dedented() -> None:
    assert plain(parse("a = <<EOF\n  x\nEOF\nb = <<-EOF\n  x\n    y\n  EOF\n")) == {
        "a": "  x\n",
        "b": "x\n  y\n",
    }


@pytest.mark.parametrize(
    ("text", "value"),
    [
        ("<<-E\n    x\n      y\n  E\n", "  x\n    y\n"),
        ("<<-E\n    x\n\n    y\n    E\n", "    x\n\n    y\n"),
    ],
)
def test_heredoc_terminator_sets_indentation(text: str, value: str) -> None:
    assert plain(parse(f"a = {text}")) == {"a": value}


def test_json_allows_trailing_comma() -> None:
    text = '{"a": [1, 2, ], "b": {"c": ",}\\",]"},\n}'
    assert plain(parse(text)) == {"a": [1, 2], "b": {"c": ',}",]'}}


def test_json_is_detected_by_first_character() -> None:
    assert plain(parse('\n {"a": [1, null, {"b": "\\u00e9\\/"}]}')) == {"a": [1, None, {"b": "é/"}]}


def test_values_have_line_numbers() -> None:
    tree = parse('a = 1\n\nserver {\n  b = "x"\n}')
    server = tree.entries[1]
    assert (tree.entries[0].line, server.line) == (1, 3)
    assert isinstance(server.value, Object)
    assert server.value.entries[0].value == Leaf(4, "x")


@pytest.mark.parametrize(
    ("text", "problem"),
    [
        ("server {\n  x = 1\n", "At 3:1: object expected closing RBRACE got: EOF"),
        ("a = \n", "At 2:1: Unknown token: EOF"),
        ("a = b", "At 1:5: Unknown token: IDENT; a string needs double quotes"),
        ("a b = 1", "At 1:5: expected start of object ('{') or assignment ('=') after a key"),
        ("a = 5s", "At 1:7: expected start of object ('{') or assignment ('=') after a key"),
        ("= 5", "At 1:1: expected: IDENT | STRING got: ASSIGN"),
        ("a = [1 2]", "At 1:8: error parsing list, expected comma or list end, got: NUMBER"),
        ('a = "x\n"', "At 1:5: literal not terminated"),
        ('"', "At 1:1: literal not terminated"),
        (r'"\q" = 1', "At 1:1: illegal char escape"),
        (r'a = "\U00110000"', "At 1:5: escape sequence is invalid Unicode code point"),
        ("a = <<E\n", "At 1:5: heredoc not terminated"),
        ("a = ?", "At 1:5: illegal character"),
        ("a = null", "At 1:5: Unknown token: IDENT; a string needs double quotes"),
        ('{"a" 1}', "At 1:6: Expecting ':' delimiter"),
        ('{"a": NaN}', "At 1:7: Unknown token: IDENT; a string needs double quotes"),
        ("a = " + "1" * 41, "At 1:5: Unknown token: NUMBER"),
        ("a = " + "[" * 40, "At 1:37: objects and lists are nested more than 32 levels deep"),
    ],
)
def test_errors_report_line_and_column(text: str, problem: str) -> None:
    with pytest.raises(ConfigError) as caught:
        parse(text)
    assert str(caught.value) == problem


@pytest.mark.parametrize(
    ("text", "problem"),
    [
        ('// servers\n{"a": 1}', "At 1:1: JSON does not allow comments"),
        ('\n/* a */ # b\n{\n  "a": 1}', "At 2:1: JSON does not allow comments"),
        ('{\n  // servers\n  "a": 1}', "At 2:3: JSON does not allow comments"),
        ('{"a": 1 /* b */}', "At 1:9: JSON does not allow comments"),
        ('{"a": 1} # end', "At 1:10: JSON does not allow comments"),
        ('```json\n{"a": 1}\n```', "At 1:1: remove the Markdown code fence"),
        ('{"a": 1}\n```', "At 2:1: remove the Markdown code fence"),
        ('{"a": {{ servers | to_json }} }', "At 1:8: this is a template"),
        ('{\n{% if b %}\n"a": 1\n{% endif %}}', "At 2:1: this is a template"),
        ("# {{ ansible_managed }}\n{% if b %}", "At 2:1: this is a template"),
        ("# servers\n{# note #}", "At 2:1: this is a template"),
        ("a = {{ b }}", "At 1:6: this is a template"),
        ("a = <%= @b %>", "At 1:5: this is a template"),
        ('{"a": ${B}}', "At 1:7: unexpanded variable"),
        ("a = \u201cb\u201d", "At 1:5: replace the typographic quotes"),
        ('a = "{{ GetPrivateIP }}" ? # {{ b }}', "At 1:26: illegal character"),
        ('a = "{{ GetPrivateIP }}', "At 1:5: literal not terminated"),
    ],
)
def test_error_names_text_that_does_not_belong_in_the_file(text: str, problem: str) -> None:
    with pytest.raises(ConfigError) as caught:
        parse(text)
    assert str(caught.value).startswith(problem)


@pytest.mark.parametrize("text", ['{"a":' * 3000, '{"a": ' + "9" * 5000 + "}", '{"a": -Infinity}'])
def test_pathological_json_is_rejected_cleanly(text: str) -> None:
    with pytest.raises(ConfigError):
        parse(text)


@given(st.text(alphabet='ab{}[]=,:"\\\n $<-#/*.0e1x', max_size=60))
@settings(max_examples=50)
def test_arbitrary_text_is_parsed_or_rejected(text: str) -> None:
    with suppress(ConfigError):
        assert isinstance(plain(parse(text)), dict)


JSON_VALUES = st.recursive(
    st.none() | st.booleans() | st.integers(-(2**63), 2**63) | st.text(max_size=10),
    lambda inner: st.lists(inner, max_size=3) | st.dictionaries(st.text(max_size=5), inner),
    max_leaves=8,
)


@settings(max_examples=15)
@given(st.dictionaries(st.text(max_size=5), JSON_VALUES, max_size=4))
def test_json_parsing_matches_standard_library(value: dict[str, object]) -> None:
    assert plain(parse(json.dumps(value))) == value
    assert DEPTH_MAX > 8
