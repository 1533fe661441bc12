"""The lab on a Compose project that another run uses too."""

import pytest

from swimnomad import Cluster
from tests.containers.containers_support import ROOT, wait_for
from tests.containers.projects import our_cluster, project_up
from tests.scripting.test_cluster import run_script
from tests.tools.lab.test_attached import attached_lab, is_free

pytestmark = [pytest.mark.containers, pytest.mark.needs("engine")]


def test_lab_shares_a_project_with_other_runs(tmp_path, monkeypatch):
    with our_cluster(tmp_path) as project:
        monkeypatch.setenv("XDG_STATE_HOME", project.environment["XDG_STATE_HOME"])
        with Cluster(attach=project.name) as script:
            script.kill("s3")
            script.partition("s1", against="s2", one_way=True)
            with attached_lab(target=project.name) as lab:
                lab.shows("kill s3")
                lab.shows_cuts("cut from s1 to s2")
                assert "another run is active" in lab.do(pause="s1")["error"]
                script.restart("s3")
                lab.shows("restart s3")
                assert lab.client.get("/api/node/s3").is_success
            assert project.status()["faults"] == ["partition s1 from s2 (one way)"]

        with attached_lab(target=project.name) as lab:
            assert lab.do(pause="s2") == {"text": "pause s2"}
            with monkeypatch.context() as other_user:
                other_user.setenv("XDG_STATE_HOME", str(tmp_path / "other"))
                assert not is_free(project.name)
            assert lab.do(resume="s2") == {"text": "resume s2"}
            wait_for("the lab to release the project", lambda: is_free(project.name))
            with Cluster(attach=project.name) as script:
                script.kill("s3")
                lab.shows("kill s3")
            lab.shows("restart s3")
        assert not project.helpers()


@pytest.mark.needs("consul")
def test_lab_watches_a_script_on_the_consul_example(tmp_path, monkeypatch):
    with project_up(tmp_path, ROOT / "examples/consul/compose.yaml") as project:
        project.wait_until_healthy(5, has_leader=True)
        monkeypatch.setenv("XDG_STATE_HOME", project.environment["XDG_STATE_HOME"])
        with attached_lab(target=project.name) as lab:
            run_script(tmp_path, "--attach", project.name, env=project.environment)
            wait_for("the restart", lambda: len(lab.steps()) >= 2)
            assert [text.split()[0] for text in lab.steps()] == ["kill", "restart"]
