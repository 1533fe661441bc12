"""Gossip keys and labels change as in each product, and discarded messages have a reason."""

import base64
import re

import pytest

from tests.scenario.gossip.runs import converged, run, text_of

OTHER_KEY = base64.b64encode(b"0123456789abcdef" * 2).decode()
CONVERGED = ["converged: "]


def restart_with_another_key(product, more=""):
    restart = f"at: 5s, restart: {{target: node-3, overrides: {{encrypt: '{OTHER_KEY}'}}, {more}}}"
    return run(converged(3, product, "encrypt: true"), restart, seconds=90, expect=CONVERGED)


@pytest.mark.parametrize("product", ["consul", "nomad"])
def test_stored_keyring_wins_over_a_new_key(product):
    result = restart_with_another_key(product)
    assert result.passed
    assert result.warnings["stored-keyring"] == 1
    assert result.dropped_messages == {}


@pytest.mark.parametrize(("product", "more"), [("consul", "data: empty"), ("serf", "")])
def test_node_without_a_stored_keyring_takes_the_new_key(product, more):
    result = restart_with_another_key(product, more)
    assert not result.passed
    assert "stored-keyring" not in result.warnings
    assert result.dropped_messages["wrong-key"] > 0
    assert "wrong gossip key" in text_of(result)


@pytest.mark.parametrize("more", ["", "encrypt: true"])
def test_node_that_starts_after_a_rotation_gets_the_current_key(more):
    result = run(
        "nodes: 3, encrypt: true, start: converged",
        "at: 1s, key-rotate: node-1",
        f"after: 5s, start: {{target: late, {more}}}",
        expect=["converged: , within: 2m"],
    )
    assert (result.passed, result.dropped_messages) == (True, {})


def rollout(change, wait="20s"):
    steps = f"{{leave: each}}, {{after: 2s, restart: {{target: each, {change}}}}}"
    return f"rolling: {{wait: {wait}, steps: [{steps}]}}"


def test_label_in_one_rollout_splits_the_pool_meanwhile():
    result = run(
        converged(6, "mimir"), rollout("label: prod", "60s"), seconds=400, expect=CONVERGED
    )
    assert result.passed
    seconds = re.search(r"abels split the pool into 2 parts for (\d+) s", result.headline)[1]
    assert 300 < int(seconds) < 330
    assert result.dropped_messages.keys() == {"wrong-label"}
    assert "restarted them with the label prod" in text_of(result)


@pytest.mark.parametrize("encrypt", ["false", "true"])
def test_label_in_three_rollouts_keeps_the_pool_whole(encrypt):
    setting = "overrides: {cluster_label_verification_disabled: %s}"
    result = run(
        converged(6, "mimir", f"encrypt: {encrypt}"),
        *map(rollout, (setting % "true", "label: prod", setting % "false")),
        expect=["flaps: 0", *CONVERGED],
    )
    assert (result.passed, result.dropped_messages) == (True, {})
    assert "split" not in text_of(result)


def test_junk_is_discarded_as_invalid():
    result = run(converged(3), "at: 1s, flood: {target: node-3, rate: 20, for: 2s}", seconds=5)
    assert result.dropped_messages.keys() == {"invalid"}


def test_model_does_not_count_discarded_messages():
    assert run(converged(3), seconds=5, on="model").dropped_messages is None
