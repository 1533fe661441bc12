"""The Go program still gives the figures for `tests/features/test_recorded_load.py`."""

import pytest

from tests.interop.oracle.churn import rows_of
from tests.interop.oracle.recorded import UPDATES_PATH, recorded_figures
from tests.interop.oracle.runs import build_oracle
from tests.interop.oracle.updates import SMALL_CASES, memberlist_figures


@pytest.mark.needs("go", "namespaces")
@pytest.mark.long
def test_saturated_memberlist_agrees_with_its_recording(tmp_path):
    name = "updates above saturation"
    figures = memberlist_figures(build_oracle(tmp_path), SMALL_CASES[name], 5)
    rows = rows_of(recorded_figures(name, UPDATES_PATH), figures)
    assert [row for row in rows if row.agreement is None] == []
