"""Filter expressions evaluated against a single row."""

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from swimnomad.live.http.filters import (
    DEPTH_MAX,
    FILTER_CHARACTERS_MAX,
    PATTERNS_MAX,
    compile_filter,
)
from swimnomad.nomad.interfaces.failures import RequestFailed

ROW = {
    "Name": "web-1",
    "Status": "ready",
    "Class": "",
    "Drain": False,
    "Time": 2**60 + 1,
    "Score": -0.5,
    "Ports": [80, 443],
    "Datacenters": ["dc1", "dc2"],
    "Groups": [{"Name": "café"}],
    "Meta": {"os.name": "debian", "a/b": "c", "raw": "a\udcff"},
    "Strategy": None,
    "notes": "a and b",
}


@pytest.mark.parametrize(
    ("true", "false"),
    [
        ('Name == "web-1"', 'Name != "web-1"'),
        ("Status==ready", "Status==`read`"),
        ('Drain == "false"', "Drain == true"),
        (f"Time == {2**60 + 1}", f"Time == {2**60}"),
        ("Score == -0.5", "Score == 0"),
        ("dc1 in Datacenters", "dc in Datacenters"),
        ("8 not in Ports", "80 not in Ports"),
        ("Name contains eb", "Name not contains eb"),
        ('"os.name" in Meta', "debian in Meta"),
        ("Class is empty", "Ports is empty"),
        ("Meta is not empty", "Strategy is not empty"),
        (r"Name matches `b-\d$`", r'Name not matches "b-\\d$"'),
        ("Meta.raw matches `^a.$`", "Name matches `^eb`"),
        ('Meta[ "os.name" ] == debian', "Meta.os.name == debian"),
        ('"/Meta/a~1b" == c', '"/Ports/1" == 80'),
        (r'Groups.0.Name == "caf\u00e9"', 'Groups.1.Name == "café"'),
        (r'Groups["0"].Name == "caf\xc3\251"', r"Groups.0.Name == `caf\u00e9`"),
        ("Meta.rack != r1", 'Meta.rack == ""'),
        ("Strategy.Name not matches a", "a in Strategy.Name"),
        ('notes == "a and b"', 'not notes == "a and b"'),
        ("Drain == 0 or Name == x and Name == y", "(Drain == 0 or Name == x) and Name == y"),
        (" not (Name == x and Name == y)\n", "not Name == x and Name == y"),
        ("Drain == false or Unknown == 1", "Drain == true and Unknown == 1"),
    ],
)
def test_expression_evaluates_to_expected_result(true, false):
    assert compile_filter(true)(ROW) is True
    assert compile_filter(false)(ROW) is False


@pytest.mark.parametrize(
    ("expression", "reason"),
    [
        ("Name = x", "expected an operator at character 5"),
        ('Name == "x', "expected a selector or a value at character 9"),
        ("Time == 1x", "expected a selector or a value"),
        ("Name == x and", "expected a selector or a value"),
        ("Name == x)", "or the end"),
        ("(Name == x", r'expected "\)"'),
        ('"x" == Name', "not a selector"),
        (r'Name == "\d"', "invalid escape"),
        (r'Name == "\ud800"', "invalid escape"),
        ("Name matches `(?=a)`", "invalid regular expression"),
        ("Nmae == x", "Nmae: this list has no such field"),
        ("Name.first == x", 'cannot select "first"'),
        ("Drain == maybe", "not a boolean"),
        ("http in Ports", "not a number"),
        ("Meta == x", "can be compared"),
        ("1 in Time", "need a string"),
        ("Time is empty", "needs a string"),
        ("Ports matches a", "needs a string"),
    ],
)
def test_invalid_expression_is_rejected_with_reason(expression, reason):
    with pytest.raises(RequestFailed, match=reason) as raised:
        compile_filter(expression)(ROW)
    assert raised.value.status == 400


@pytest.mark.parametrize(
    ("limit", "build"),
    [
        (FILTER_CHARACTERS_MAX, lambda n: " and ".join(["Name!=x"] * 340).ljust(n)),
        (DEPTH_MAX, lambda n: "(" * n + "Name != x" + ")" * n),
        (DEPTH_MAX, lambda n: "not " * n + "Name != x"),
        (PATTERNS_MAX, lambda n: " and ".join(["Name matches w"] * n)),
    ],
)
def test_expression_limits_are_enforced(limit, build):
    assert compile_filter(build(limit))(ROW)
    with pytest.raises(RequestFailed, match=f"more than {limit}"):
        compile_filter(build(limit + 1))


OPERANDS = st.sampled_from(list(ROW)) | st.text().map('"{}"'.format) | st.text('a0.[]"`\\/()')


@settings(max_examples=40)
@given(OPERANDS, st.sampled_from(["==", "in", "contains", "matches", "is empty"]), OPERANDS)
def test_any_input_evaluates_or_returns_400(left, operator, right):
    try:
        outcome = compile_filter(f"{left} {operator} {right}")(ROW)
    except RequestFailed as failure:
        outcome = failure.status
    assert outcome in (True, False, 400)
