"""docs/reference/scenarios.md covers the whole scenario language, and its examples are valid."""

import re
from pathlib import Path

import msgspec
import pytest
import yaml

from swimnomad.base.user_code import code_permission
from swimnomad.scenario.expect import CHECKS, conditions
from swimnomad.scenario.files.link_values import LATENCIES, TRACES
from swimnomad.scenario.files.loader import load_text
from swimnomad.scenario.files.reference import with_tables
from swimnomad.scenario.files.validate_form import EXPECT_KEYS, STEP_KEYS, TOP_KEYS
from swimnomad.scenario.files.writing import to_yaml
from swimnomad.scenario.spec.cluster import cluster_fields
from swimnomad.scenario.spec.network import NetworkSpec
from swimnomad.scenario.spec.problem import fields_of
from swimnomad.scenario.steps import STEPS
from swimnomad.scenario.steps.links import LinkStep, PartitionStep

DOCS = Path(__file__).resolve().parents[3] / "docs" / "reference" / "scenarios.md"
TEXT = DOCS.read_text()
BLOCKS = re.findall(r"```yaml\n(.*?)```", TEXT, re.DOTALL)
WORDS = {**STEPS, **CHECKS}


def test_generated_tables_are_up_to_date() -> None:
    assert with_tables(TEXT) == TEXT, "run `make generate`"
    tables = "".join(re.findall(r"<!-- (?:steps|checks)(.*?)<!-- end -->", TEXT, re.DOTALL))
    assert sorted(re.findall(r"^\| `(.*?)` ", tables, re.MULTILINE)) == sorted(WORDS)


@pytest.mark.parametrize("word", WORDS)
def test_every_step_and_check_argument_is_documented(word: str) -> None:
    kind = WORDS[word]
    usual = {"target"}  # Documented once for all steps.
    usual |= {"peers", "direction", "for"} if issubclass(kind, LinkStep | PartitionStep) else set()
    usual |= {"every", "times"} if getattr(kind, "RECURS", False) else set()
    for key in fields_of(kind):
        assert key in usual or f"`{key}" in (kind.__doc__ or "")


@pytest.mark.parametrize("word", WORDS)
def test_page_has_every_paragraph_of_a_step_or_check(word: str) -> None:
    page = " ".join(TEXT.split())
    for paragraph in WORDS[word].__doc__.split("\n\n"):
        assert " ".join(paragraph.split()) in page


def test_every_key_is_documented() -> None:
    keys = [
        *TOP_KEYS,
        *STEP_KEYS,
        *EXPECT_KEYS,
        *conditions(),
        *cluster_fields(),
        *(field.encode_name for field in msgspec.structs.fields(NetworkSpec)),
    ]
    assert [key for key in keys if f"`{key}" not in TEXT and f"\n{key}:" not in TEXT] == []


def test_every_distribution_is_documented() -> None:
    for name in (*LATENCIES, *TRACES):
        assert name in TEXT


def test_every_step_and_check_has_an_example() -> None:
    examples = "\n".join(BLOCKS)
    for word in (*STEPS, *CHECKS):
        assert f"{word}:" in examples, word


@pytest.mark.parametrize("place", range(len(BLOCKS)))
def test_every_example_loads_and_can_be_written(place: int) -> None:
    """Partial examples get a suitable cluster and any steps that they refer to."""
    part = yaml.safe_load(BLOCKS[place])
    text = BLOCKS[place]
    if "cluster" not in part:
        regions = "cluster: {regions: {eu: 2, us: 2}}\n"
        text = (regions if "network" in part else "cluster: {nodes: 8}\n") + text
    if "steps" not in part and "expect" in part:
        text += """
steps:
  - {after: 1s, leave: node-4, id: graceful}
  - {after: 1s, kill: node-5, id: crash}
  - {after: 1s, heal: , id: healed}
  - {after: 1s, event: deploy, id: sent}
  - {after: 1s, query: ready, id: asked}
"""
    if "expect" not in part:
        text += "expect: [{converged: }]\n"
    with code_permission(is_allowed=True):
        scenario = load_text(text)
        assert load_text(to_yaml(scenario)) == scenario
