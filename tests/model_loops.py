"""Decides whether the model runs compiled in a test, and in the processes that it starts.

`make test` compiles nothing. The other stages share one cache, whatever a test sets as its home.
"""

import pytest

from tests.stages import stage_of


@pytest.fixture(autouse=True)
def model_loops(request):
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("NUMBA_CACHE_DIR", str(request.config.rootpath / "build" / "numba"))
        patch.setenv("NUMBA_DISABLE_JIT", "1" if stage_of(request.node) == "quick" else "0")
        yield
