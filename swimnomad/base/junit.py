"""Writes test results as JUnit XML, which most CI systems can show."""

import os
from collections import Counter
from collections.abc import Iterable, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Literal
from xml.etree import ElementTree

from swimnomad.base.texts import printable
from swimnomad.base.values import Value

Outcome = Literal["passed", "failure", "error", "skipped"]
_COUNTERS = {"failures": "failure", "errors": "error", "skipped": "skipped"}


class Case(Value, frozen=True):
    """One test case. `message` is a single line, and `details` may have several."""

    name: str
    outcome: Outcome
    message: str = ""
    details: str = ""


class Suite(Value, frozen=True):
    """The cases of one run or one search.

    Attributes:
        name: The suite's name, which neither GitLab nor Jenkins uses to group cases.
        classname: The group of its cases, as `PACKAGE.CLASS`. Jenkins splits it at the last dot.
        seconds: The real time that it took.
        output: Its summary.
        file: The user's scenario file; None for a built-in scenario.
    """

    name: str
    classname: str
    cases: Sequence[Case]
    seconds: float = 0.0
    output: str = ""
    file: Path | None = None


def junit_xml(suites: Sequence[Suite]) -> bytes:
    """Return the document. Control characters are escaped, because XML cannot hold them."""
    all_cases = [case for suite in suites for case in suite.cases]
    root = ElementTree.Element("testsuites", _counts(all_cases), name="swimnomad")
    for suite in suites:
        name, time = printable(suite.name), f"{suite.seconds:.3f}"
        element = ElementTree.SubElement(
            root, "testsuite", _counts(suite.cases), name=name, time=time
        )
        shared = _case_attributes(suite)
        seen: Counter[str] = Counter()
        for case in suite.cases:
            seen[case.name] += 1  # Readers merge the cases that have the same name.
            suffix = f" ({seen[case.name]})" if seen[case.name] > 1 else ""
            _add_case(element, case, name=printable(case.name) + suffix, **shared)
        _add_text(element, "system-out", suite.output)
    ElementTree.indent(root)
    document: bytes = ElementTree.tostring(root, encoding="utf-8", xml_declaration=True)
    return document + b"\n"


def _counts(cases: Iterable[Case]) -> dict[str, str]:
    outcomes = Counter[str](case.outcome for case in cases)
    counts = {"tests": outcomes.total(), **{key: outcomes[one] for key, one in _COUNTERS.items()}}
    return {key: str(count) for key, count in counts.items()}


def _case_attributes(suite: Suite) -> dict[str, str]:
    """Return the attributes that all cases of a suite have in common."""
    # GitLab adds up the times of the cases, and ignores that of the suite.
    seconds = suite.seconds / max(1, len(suite.cases))
    attributes = {"classname": printable(suite.classname), "time": f"{seconds:.6f}"}
    if suite.file is not None:
        attributes["file"] = printable(_from_working_directory(suite.file))
    return attributes


def _from_working_directory(file: Path) -> str:
    """Return a relative path if possible, because CI systems look for it in the repository."""
    with suppress(ValueError, OSError):
        file = Path(os.path.abspath(file)).relative_to(Path.cwd())
    return file.as_posix()


def _add_case(suite: ElementTree.Element, case: Case, **attributes: str) -> None:
    element = ElementTree.SubElement(suite, "testcase", attributes)
    if case.outcome == "passed":
        _add_text(element, "system-out", case.message)
    else:
        problem = ElementTree.SubElement(element, case.outcome, message=printable(case.message))
        # GitLab shows only the text, and not the attribute.
        problem.text = printable(case.details or case.message, keep="\n")


def _add_text(parent: ElementTree.Element, tag: str, text: str) -> None:
    if text:
        ElementTree.SubElement(parent, tag).text = printable(text, keep="\n")
