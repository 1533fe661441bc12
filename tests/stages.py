"""Assigns each test to one stage of CI, by its markers and its path: `pytest --stage=NAME`.

A test that belongs to no stage fails wherever it is collected. `integration` collects all files.
"""

from functools import cache

import pytest

from tests.needs import needs_of

STAGE_PATHS = {
    # The protocol, the simulator, convergence, and every command end to end. The model and the
    # simulated Raft servers have only their scenarios here; `integration` has their other tests.
    "quick": (
        *("protocol", "vectors", "nomad", "journal", "cli", "sim/test_*.py"),
        *("sim/model/test_model_scenarios.py", "sim/model/test_model_compiler.py"),
        "features/servers/test_scenario_leaders.py",
        *("scenario/builtin", "scenario/facts", "scenario/running"),
        *(f"tools/{tool}/test_{tool}_command.py" for tool in ("explore", "probe", "sweep", "tune")),
        "tools/lab/test_command.py",
        *("properties/test_*_cluster.py", "properties/test_convergence.py"),
        "properties/test_serf_pool.py",
    ),
    "integration": ("",),
    "slow": ("",),
    "smoke": ("interop", "protocol/wire", "sim/test_schedule.py"),
    "compose": ("containers",),
    "real-time": ("",),
    "long": ("",),
    "containers": ("containers",),
    "attach": ("containers/test_attach*.py",),
    "kubernetes": ("deploy",),
    "nomad-api": ("interop/test_nomad_api.py",),
}
"""The patterns below `tests/` that each stage collects. Collecting everything takes seconds."""


def candidates(markers):
    """Return the stages that may run a test with these markers, in order of preference."""
    if "smoke" in markers:
        if markers & {"real_clock", "long", "kubernetes", "nomad_api"}:
            return []
        return ["compose" if "containers" in markers else "smoke"]
    if "kubernetes" in markers:
        return ["kubernetes"]
    if "nomad_api" in markers:
        return ["nomad-api"]
    if "containers" in markers:
        return ["attach", "containers"]
    if "long" in markers and not markers & {"real_clock", "live"}:
        return ["long"]
    if markers & {"real_clock", "needs", "long"}:
        return ["real-time"]
    return ["slow"] if "slow" in markers else ["quick", "integration"]


@cache
def paths_of(stage, root):
    return [path for part in STAGE_PATHS[stage] for path in sorted(root.glob(f"tests/{part}"))]


@cache
def is_collected(file, stage, root):
    return any(map(file.is_relative_to, paths_of(stage, root)))


def stage_of(item):
    """Return the name of a test's stage, or None."""
    stages = candidates({mark.name for mark in item.iter_markers()})
    root = item.config.rootpath
    return next((stage for stage in stages if is_collected(item.path, stage, root)), None)


def pytest_addoption(parser):
    text = "Run the tests of one stage of CI. A missing program is an error."
    parser.addoption("--stage", choices=list(STAGE_PATHS), help=text)


def pytest_configure(config):
    if stage := config.option.stage:
        if config.option.markexpr in config.getini("addopts"):
            config.option.markexpr = ""  # The default would hide whole stages.
        if not config.option.file_or_dir:
            config.args = [str(path) for path in paths_of(stage, config.rootpath)]


def pytest_collection_modifyitems(config, items):
    if not config.option.stage:
        return
    selected, deselected = [], []
    for item in items:
        stage = stage_of(item)
        if stage in (config.option.stage, None):
            selected.append(item)
        elif config.option.stage == "quick":  # Users run this one, and should see what it omits.
            needs = ", ".join(dict.fromkeys(needs_of(item))) or "more time"
            item.add_marker(pytest.mark.skip(f"needs {needs}: run `make test-{stage}`"))
            selected.append(item)
        else:
            deselected.append(item)
    config.hook.pytest_deselected(items=deselected)
    items[:] = selected


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_setup(item):
    if item.config.option.stage and stage_of(item) is None:
        text = "belongs to no stage of CI; change its markers, or add its path in tests/stages.py"
        pytest.fail(f"{item.name} {text}", pytrace=False)
