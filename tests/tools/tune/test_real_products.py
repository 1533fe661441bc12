"""Real Consul and Alertmanager start with the configuration that `tune` prints."""

import json

import pytest

from swimnomad.tools.tune.targets import read_targets
from swimnomad.tools.tune.tuning import find_settings
from tests.products.test_real_products import GET, consul_settings, query
from tests.tools.tune.formula_engine import FormulaEngine

pytestmark = [pytest.mark.live, pytest.mark.needs("namespaces", "ip", "curl")]

OPTIONS = {
    "members": "12",
    "stalls": "7s/10m",
    "detect-within": "40s",
    "false-positives": "1/month",
}


def advised(product):
    advice = find_settings(read_targets(None, {**OPTIONS, "product": product}), FormulaEngine())
    assert advice.changes
    return advice


@pytest.mark.needs("consul")
def test_consul_runs_with_the_recommendation(tmp_path):
    advice = advised("consul")
    lan, _ = consul_settings(tmp_path, advice.configuration)
    assert advice.recommended.timings.common_settings.items() <= lan.items()


@pytest.mark.needs("prometheus-alertmanager")
def test_alertmanager_runs_with_the_recommendation(tmp_path):
    (tmp_path / "alerts.yml").write_text("route: {receiver: a}\nreceivers: [{name: a}]\n")
    (tmp_path / "flags").write_text(advised("alertmanager").configuration)
    program = (
        "prometheus-alertmanager --config.file=alerts.yml --storage.path=data"
        " --web.listen-address=127.0.0.1:9093 --cluster.listen-address=127.0.0.1:9094"
        " $(cat flags)"
    )
    answer, _ = query(tmp_path, program, f"{GET}9093/api/v2/status")
    assert len(json.loads(answer)["cluster"]["peers"]) == 1
