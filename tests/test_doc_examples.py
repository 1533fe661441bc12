"""README and tutorial commands work and print the documented output."""

import pytest

from tests.doc_examples import PAGES, VARIES, Example, comparable, elided, examples, run


def marks(example: Example) -> list[pytest.MarkDecorator]:
    slow = [pytest.mark.long] if example.is_slow else []
    real = [pytest.mark.real_clock] if "--on live" in example.command else []
    return [pytest.mark.live, *slow, *real]


@pytest.mark.parametrize(
    "example",
    [
        pytest.param(example, marks=marks(example), id=f"{page}: {example.command}")
        for page in PAGES
        for example in examples(page)
    ],
)
def test_command_output_matches_the_docs(example, tmp_path):
    done = run(example.page, example.command, tmp_path)
    assert done.returncode == example.status, done.stdout + done.stderr
    if example.output != VARIES:
        hint = "update the page with `make generate`"
        assert elided(done.stdout, example.output) == comparable(example.output), hint


@pytest.mark.parametrize("page", PAGES)
def test_every_page_has_examples(page):
    assert examples(page)


def test_ellipsis_stands_only_for_whole_lines():
    assert elided("a\nb\nc\nd\n", "a\n…\nd\n") == ["a", "…", "d"]
    assert elided("a\nb\nc\n", "a\n…\nd\n") == ["a", "b", "c"]
    assert elided("a\nb\n", "a\n") == ["a", "b"]
    assert elided("1 to 2\n", "1 … 2\n") == ["1 to 2"]
