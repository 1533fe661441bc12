"""What the README says. Its other examples run in `doc_examples` and on Compose."""

import re
import runpy
import tomllib

import pytest

import swimnomad
from swimnomad.cli.root import root
from tests.doc_examples import ROOT, run, save_files

README = (ROOT / "README.md").read_text()


def test_script_runs_on_simulated_nodes_after_the_one_change(tmp_path, capsys):
    save_files("README.md", tmp_path)
    (simulated,) = re.findall(r"write `(Cluster\(.+?\))` instead", README)
    script = tmp_path / "crash.py"
    script.write_text(re.sub(r"Cluster\(.+?\)", simulated, script.read_text()))
    runpy.run_path(str(script))
    assert "s3 as failed" in capsys.readouterr().out


@pytest.mark.live
def test_paused_node_is_marked_failed_without_the_policy(tmp_path):
    command = "swimnomad run pauses.yaml --allow-commands --set cluster.policy=memberlist"
    assert "node-3 was marked failed 5 times" in run("README.md", command, tmp_path).stdout


def test_readme_help_and_metadata_share_one_description():
    description = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]["description"]
    assert README.splitlines()[2] == f"{description}."
    assert root.help.startswith(description)
    assert swimnomad.__doc__.startswith(description)
