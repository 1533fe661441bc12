"""Scenario validation follows the features that each backend declares."""

import pytest

from swimnomad.errors import ConfigError
from swimnomad.scenario.files.loader import ALL_BACKENDS, load_text

CLUSTER = "duration: 10s\ncluster: {nodes: 3}\n"
FEATURES = {
    "cpu": (
        CLUSTER + "steps: [{at: 1s, starve: {target: node-1, cpu: 0.5}}]",
        {"sim", "model", "hosts"},
    ),
    "bandwidth": (CLUSTER + "network: {bandwidth: 1MB}", {"sim"}),
    "serf": ("duration: 10s\ncluster: {nodes: 3, kind: {serf: node-1}}", {"hosts"}),
    "251 nodes": (
        "duration: 10s\ncluster: {nodes: 251, start: converged}",
        {"sim", "compose", "model"},
    ),
}


def accepts(text, backend):
    try:
        load_text(text, backend)
    except ConfigError:
        return False
    return True


@pytest.mark.parametrize("feature", FEATURES)
def test_feature_is_accepted_only_by_supporting_backends(feature):
    text, expected = FEATURES[feature]
    assert {backend for backend in ALL_BACKENDS if accepts(text, backend)} == expected
