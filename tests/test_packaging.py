"""The wheel, installed with pip into a virtual environment and used outside the checkout.

Nothing is downloaded: the wheel is built with the installed backend, and the new environment uses
this one's dependencies.
"""

import json
import os
import re
import signal
import subprocess
import sys
import sysconfig
import tomllib
import venv
from pathlib import Path
from urllib.request import urlopen

import pytest

from swimnomad import BroadcastEvent, MembershipEvent, __version__, join
from swimnomad.scenario.files.shipped import scenario_names
from swimnomad.scenario.run import run_file

ROOT = Path(__file__).resolve().parent.parent
PIP = [sys.executable, "-m", "pip", "--disable-pip-version-check"]


class Installed:
    """The program in its own virtual environment."""

    def __init__(self, home: Path) -> None:
        self.home = home
        self.folder = home / "empty"
        self.folder.mkdir()
        self.program = home / "venv" / "bin" / "swimnomad"
        kept = {name: value for name, value in os.environ.items() if name != "PYTHONPATH"}
        self.environment = {**kept, "XDG_STATE_HOME": str(home / "state"), "NO_COLOR": "1"}

    def __call__(self, *words: str) -> str:
        """Run a command that must succeed, and return its output."""
        done = subprocess.run(
            [self.program, *words],
            cwd=self.folder,
            env=self.environment,
            capture_output=True,
            text=True,
            check=False,
        )
        assert (done.returncode, done.stderr) == (0, "")
        return done.stdout


def install(home: Path, *source: str) -> Installed:
    """Install into a new environment that can import this one's packages."""
    environment = home / "venv"
    venv.create(environment, with_pip=False, symlinks=True)
    names = {"base": str(environment), "platbase": str(environment)}
    packages = Path(sysconfig.get_path("purelib", vars=names))
    (packages / "lent.pth").write_text(sysconfig.get_path("purelib") + "\n")
    # Ignore the copy of swimnomad installed in this environment.
    options = ["--quiet", "--no-deps", "--no-build-isolation", "--ignore-installed"]
    python = str(environment / "bin" / "python")
    subprocess.run([*PIP, "--python", python, "install", *options, *source], check=True)
    return Installed(home)


@pytest.fixture(scope="module")
def swimnomad(tmp_path_factory: pytest.TempPathFactory) -> Installed:
    return install(tmp_path_factory.mktemp("pip"), "--no-index", str(ROOT))  # This builds a wheel.


@pytest.mark.slow
def test_wheel_contains_all_scenarios_and_the_schema(swimnomad: Installed) -> None:
    listed = json.loads(swimnomad("scenarios", "--json"))
    assert [one["name"] for one in listed if one["topic"] == "bad networks"]
    assert sorted(one["name"] for one in listed) == sorted(scenario_names())
    # The files must come from the wheel, not from the checkout.
    assert all(Path(one["path"]).is_relative_to(swimnomad.home) for one in listed)
    swimnomad("scenarios", "copy", "kill-one")
    schema = (swimnomad.folder / "scenario.schema.json").read_text()
    assert schema == (ROOT / "docs" / "scenario.schema.json").read_text()


@pytest.mark.slow
def test_installed_scenario_runs_by_name_and_finds_its_trace(swimnomad: Installed) -> None:
    assert json.loads(swimnomad("run", "kill-one", "--json", "-"))["passed"]
    swimnomad("scenarios", "copy", "filling-buffer", "copied.yaml")
    runs = json.loads(
        swimnomad("run", "filling-buffer", "copied.yaml", "--jobs", "1", "--json", "-")
    )
    assert len({run["journal_sha256"] for run in runs}) == 1


@pytest.mark.live
@pytest.mark.slow
def test_installed_agent_serves_the_web_ui(swimnomad: Installed) -> None:
    swimnomad("cluster", "up", "-n", "1", "--detach", "--base", "127.0.111.1")
    try:
        with urlopen("http://127.0.111.1:4646/ui/page.js") as answer:
            assert answer.status == 200
    finally:
        swimnomad("cluster", "down")


@pytest.mark.slow
def test_editable_install_reads_files_from_the_checkout(tmp_path: Path) -> None:
    editable = install(tmp_path, "--no-index", "--editable", str(ROOT))
    listed = json.loads(editable("scenarios", "--json"))
    assert {Path(one["path"]).is_relative_to(ROOT / "scenarios") for one in listed} == {True}


@pytest.mark.slow
def test_command_installed_by_make_supports_parallel_jobs(tmp_path: Path) -> None:
    environment = tmp_path / "venv"
    venv.create(environment, with_pip=False, symlinks=True)
    names = {"base": str(environment), "platbase": str(environment)}
    packages = Path(sysconfig.get_path("purelib", vars=names))
    (packages / "lent.pth").write_text(sysconfig.get_path("purelib") + "\n")
    linked = [environment / "bin" / "python", ROOT / "scripts" / "link_checkout.py"]
    subprocess.run(linked, check=True)
    program = Installed(tmp_path)
    assert "passed: 2 of 2 seeds" in program("run", "kill-one", "--seeds", "1..2", "--jobs", "2")


def compiled_files(installed: Installed) -> list[str]:
    return [path.name.split(".")[0] for path in (installed.home / "venv" / "lib").rglob("*.so")]


def assert_same_journals(installed: Installed, *names: str) -> None:
    for name in names:
        found = json.loads(installed("run", name, "--json", "-"))["journal_sha256"]
        assert found == run_file(ROOT / "scenarios" / f"{name}.yaml").journal_sha256, name


@pytest.mark.slow
@pytest.mark.needs("compiler")
def test_c_modules_are_built_when_a_compiler_is_available(swimnomad: Installed) -> None:
    assert sorted(compiled_files(swimnomad)) == sorted(
        one.stem for one in ROOT.glob("swimnomad/**/*.c")
    )


@pytest.mark.slow
@pytest.mark.needs("compiler")
def test_binary_wheel_is_tagged_for_all_later_python_versions(swimnomad: Installed) -> None:
    (wheel,) = (swimnomad.home / "venv" / "lib").rglob("WHEEL")
    assert "Tag: cp315-abi3-" in wheel.read_text()
    for source in ROOT.glob("swimnomad/**/*.c"):
        assert "#define Py_LIMITED_API 0x030F0000" in source.read_text()


PLUGIN_TEST = """
import sys

def test_plugin(request):
    assert any(line.startswith("nomad_cluster") for line in request.config.getini("markers"))
    assert "swimnomad.testing.cluster" not in sys.modules
"""


@pytest.mark.parametrize("conftest", ["", 'pytest_plugins = ["swimnomad.testing.plugin"]'])
@pytest.mark.slow
def test_pytest_loads_plugin_once_without_importing_the_agent(
    swimnomad, tmp_path, conftest
) -> None:
    (tmp_path / "conftest.py").write_text(conftest)
    (tmp_path / "test_plugin.py").write_text(PLUGIN_TEST)
    python = swimnomad.program.with_name("python")
    command = [python, "-m", "pytest", "-Werror", "-pno:schemathesis", "-pno:hypothesispytest"]
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=False)
    assert "1 passed" in done.stdout, done.stdout + done.stderr


@pytest.mark.parametrize("module", ["swimnomad", "swimnomad.testing.plugin"])
@pytest.mark.slow
def test_import_before_pytest_starts_causes_no_warning(swimnomad, tmp_path, module) -> None:
    (tmp_path / "conftest.py").write_text('pytest_plugins = ["swimnomad.testing.plugin"]')
    (tmp_path / "test_plugin.py").write_text(PLUGIN_TEST)
    options = ["-Werror", "-pno:schemathesis", "-pno:hypothesispytest"]
    code = f"import {module}, pytest; pytest.main({options})"
    command = [swimnomad.program.with_name("python"), "-c", code]
    done = subprocess.run(
        command,
        cwd=tmp_path,
        env=swimnomad.environment,
        capture_output=True,
        text=True,
        check=False,
    )
    assert "1 passed" in done.stdout, done.stdout + done.stderr


def test_re2_is_imported_only_for_a_tag_filter() -> None:
    without = "import sys; sys.modules['re2'] = None; from swimnomad.cli import main"
    code = f"{without}; sys.exit(main(['run', 'kill-one']) or main(['agent', '--help']))"
    subprocess.run([sys.executable, "-c", code], stdout=subprocess.DEVNULL, check=True)


@pytest.mark.parametrize("setting", [("CC", "no-such-compiler"), ("SWIMNOMAD_COMPILE", "none")])
@pytest.mark.long
def test_pure_python_wheel_produces_identical_journals(tmp_path, monkeypatch, setting) -> None:
    monkeypatch.setenv(*setting)
    installed = install(tmp_path, "--no-index", str(ROOT))
    assert compiled_files(installed) == []
    (wheel,) = (tmp_path / "venv" / "lib").rglob("WHEEL")
    assert "py3-none-any" in wheel.read_text()
    assert_same_journals(installed, "kill-one")


@pytest.mark.slow
def test_library_runs_from_the_wheel_and_is_marked_as_typed(swimnomad: Installed) -> None:
    code = """
import pathlib, runpy, sys, swimnomad
package = pathlib.Path(swimnomad.__file__).parent
assert package.parent.name == "site-packages" and (package / "py.typed").exists()
runpy.run_path(sys.argv[1])
"""
    python = swimnomad.program.with_name("python")
    command = [python, "-c", code, ROOT / "scenarios" / "pause_survival.py"]
    subprocess.run(command, cwd=swimnomad.folder, env=swimnomad.environment, check=True)
    assert (swimnomad.folder / "pause.html").exists()


def test_cli_version_matches_package_and_changelog():
    project = tomllib.loads((ROOT / "pyproject.toml").read_text(encoding="utf-8"))["project"]
    assert __version__ == project["version"]
    assert f"\n## {__version__} (" in (ROOT / "CHANGELOG.md").read_text(encoding="utf-8")


@pytest.mark.live
@pytest.mark.slow
def test_join_example_runs_from_the_wheel(swimnomad: Installed) -> None:
    guide = (ROOT / "docs" / "how-to" / "embed.md").read_text()
    example = re.findall(r"```python\n(.*?)```", guide, re.DOTALL)[0]
    # Restore the SIGINT handler: background processes start with SIGINT ignored.
    prelude = """
import signal, swimnomad
assert "site-packages" in swimnomad.__file__
signal.signal(signal.SIGINT, signal.default_int_handler)
"""
    seen = []
    key, settings = "A" * 22 + "==", {"leave_propagate_delay": 0.05}
    environment = {**swimnomad.environment, "GOSSIP_KEY": key}
    with join(bind="127.0.0.1:0", name="seed", keys=[key], settings=settings) as seed:
        code = prelude + example.replace("10.0.0.1:7946", seed.address)
        command = [swimnomad.program.with_name("python"), "-c", code]
        with subprocess.Popen(command, cwd=swimnomad.folder, env=environment) as program:
            try:
                for event in seed.events(timeout=30):
                    if isinstance(event, BroadcastEvent):
                        seen.append((event.name, event.payload))
                        program.send_signal(signal.SIGINT)
                    elif isinstance(event, MembershipEvent) and event.member.name == "cache-1":
                        seen.append((event.kind, event.member.tags))
                        if event.kind != "join":
                            break
            finally:
                program.kill()
    tags = {"role": "cache"}
    assert seen == [("join", tags), ("invalidate", b"user:42"), ("leave", tags)]
