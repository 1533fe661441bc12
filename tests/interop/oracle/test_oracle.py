"""The simulator agrees with unmodified memberlist and Serf."""

import pytest

from tests.interop.oracle.experiments import COMPARISONS
from tests.interop.oracle.measures import compare
from tests.interop.oracle.runs import build_oracle

pytestmark = pytest.mark.needs("go")


@pytest.fixture(scope="module")
def oracle(tmp_path_factory):
    return build_oracle(tmp_path_factory.mktemp("go"))


@pytest.mark.parametrize("name", COMPARISONS)
@pytest.mark.long
def test_simulator_agrees_with_memberlist(oracle, name):
    assert [row for row in compare(oracle, COMPARISONS[name]) if not row.passes] == []
