"""Writes test results as JUnit XML, which most CI systems can show."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Sequence
from typing import Literal
from xml.etree import ElementTree

from swimnomad.base.names import Value
from swimnomad.base.texts import printable

Outcome = Literal["passed", "failure", "error", "skipped"]
_COUNTERS = {"failures": "failure", "errors": "error", "skipped": "skipped"}


class Case(Value, frozen=True):
    """One test case. `message` is a single line, and `details` may have several."""

    name: str
    outcome: Outcome
    message: str = ""
    details: str = ""


class Suite(Value, frozen=True):
    """The cases of one run or one search, with the real time that it took and its summary."""

    name: str
    cases: Sequence[Case]
    seconds: float = 0.0
    output: str = ""


def junit_xml(suites: Sequence[Suite]) -> bytes:
    """Return the document. Control characters are escaped, because XML cannot hold them."""
    all_cases = [case for suite in suites for case in suite.cases]
    root = ElementTree.Element("testsuites", _counts(all_cases), name="swimnomad")
    for suite in suites:
        name, time = printable(suite.name), f"{suite.seconds:.3f}"
        element = ElementTree.SubElement(
            root, "testsuite", _counts(suite.cases), name=name, time=time
        )
        seen: Counter[str] = Counter()
        for case in suite.cases:
            seen[case.name] += 1  # Readers merge the cases that have the same name.
            suffix = f" ({seen[case.name]})" if seen[case.name] > 1 else ""
            _add_case(element, case, name=printable(case.name) + suffix, classname=name)
        _add_text(element, "system-out", suite.output)
    ElementTree.indent(root)
    document: bytes = ElementTree.tostring(root, encoding="utf-8", xml_declaration=True)
    return document + b"\n"


def _counts(cases: Iterable[Case]) -> dict[str, str]:
    outcomes = Counter[str](case.outcome for case in cases)
    counts = {"tests": outcomes.total(), **{key: outcomes[one] for key, one in _COUNTERS.items()}}
    return {key: str(count) for key, count in counts.items()}


def _add_case(suite: ElementTree.Element, case: Case, **names: str) -> None:
    element = ElementTree.SubElement(suite, "testcase", names)
    if case.outcome == "passed":
        _add_text(element, "system-out", case.message)
    else:
        problem = ElementTree.SubElement(element, case.outcome, message=printable(case.message))
        problem.text = printable(case.details, keep="\n")


def _add_text(parent: ElementTree.Element, tag: str, text: str) -> None:
    if text:
        ElementTree.SubElement(parent, tag).text = printable(text, keep="\n")
