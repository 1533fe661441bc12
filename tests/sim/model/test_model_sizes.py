"""The model sends as many bytes as `sim`, whatever the names, regions and tags of a scenario."""

import pytest

from swimnomad.scenario.backends.model.names import SAMPLE_MAX, Node, name_samples
from swimnomad.scenario.backends.model.sizes import message_sizes
from swimnomad.scenario.files.loader import load_text
from swimnomad.scenario.launching.building import RunOptions
from swimnomad.scenario.run import run_scenario

LONG = "ip-10-120-200-100-payments-prod-eu-west-1-compute-internal"


def scenario_of(cluster, steps="", on="model", duration="20s"):
    text = f"cluster: {{start: converged, {cluster}}}\nsteps: [{steps}]\nduration: {duration}"
    return load_text(text, on)


def sizes_of(cluster, steps=""):
    return message_sizes(scenario_of(cluster, steps), is_compressed=True)


def bytes_on_both(cluster, steps, duration):
    return [
        run_scenario(
            scenario_of(cluster, steps, on, duration), options=RunOptions(on=on, has_journal=False)
        ).bytes
        for on in ("sim", "model")
    ]


def test_each_name_in_a_message_adds_its_length() -> None:
    short, long = sizes_of("zones: {a: 4, b: 4}"), sizes_of("zones: {aaaaaa: 4, bbbbbb: 4}")
    assert (long.ping - short.ping, long.indirect_ping - short.indirect_ping) == (10, 10)
    added = [round(one - other) for one, other in zip(long.gossip, short.gossip, strict=True)]
    # A name of 16 bytes or more would also need a longer header.
    assert added == [5, 10, 5, 5]
    assert long.record > short.record


def test_region_is_part_of_the_names_and_the_tags() -> None:
    short = sizes_of("product: nomad, regions: {eu: [a, b, c]}")
    long = sizes_of("product: nomad, regions: {europe: [a, b, c]}")
    assert long.ping - short.ping == 2 * 4
    assert long.gossip[0] - short.gossip[0] == 2 * 4


def test_samples_have_the_nodes_that_the_steps_start_and_stop() -> None:
    steps = "{start: {target: new, region: us}}, {replace: eu-2}, {event: deploy}"
    samples = name_samples(scenario_of("regions: {eu: 2, us: 1}", steps))
    assert [node.name for node in samples.members] == ["eu-1", "eu-2", "us-1", "new"]
    assert samples.arriving == (Node("new", "us", ()), Node("eu-2-r1", "eu", ()))
    assert samples.departing == (Node("eu-2", "eu", ()),)


def test_samples_of_a_large_pool_follow_its_zones_and_find_a_small_one() -> None:
    scenario = scenario_of("zones: {a: 2990, tiny: 2, b: 1008}", "{leave: random 1 of tiny}")
    samples = name_samples(scenario)
    zones = [node.name.split("-")[0] for node in samples.members]
    assert (len(zones), zones.count("a")) == (SAMPLE_MAX, 150)
    assert [node.name for node in samples.departing] == ["tiny-1", "tiny-2"]


@pytest.mark.slow
@pytest.mark.parametrize(
    "cluster",
    [
        "product: consul, zones: {a: 14, b: 14, c: 14}",
        f"product: consul, zones: {{{LONG}a: 14, {LONG}b: 14, {LONG}c: 14}}",
        f"product: consul, regions: {{{LONG}: 21, b: 21}}, profile: lan",
        f"product: nomad, regions: {{{LONG}: 21, b: 21}}",
        f"profile: lan, zones: {{{LONG}: 21, b: 21}}, overrides: {{compression: false}}",
        f"product: memberlist, zones: {{{LONG}: 42}}",
    ],
)
def test_replacements_send_as_many_bytes_as_on_sim(cluster) -> None:
    steps = "{repeat: {times: 4, every: 10s, steps: [{replace: {target: random 3, how: leave}}]}}"
    exact, modelled = bytes_on_both(cluster, steps, "60s")
    assert modelled == pytest.approx(exact, rel=0.1)


@pytest.mark.long
@pytest.mark.parametrize("zone", ["az-", LONG])
def test_replacements_in_a_pool_above_the_sample_size_send_as_many_bytes_as_on_sim(zone) -> None:
    cluster = f"product: consul, zones: {{{zone}a: 100, {zone}b: 100, {zone}c: 100}}"
    steps = "{repeat: {times: 3, every: 5s, steps: [{replace: {target: random 8, how: leave}}]}}"
    exact, modelled = bytes_on_both(cluster, steps, "40s")
    assert modelled == pytest.approx(exact, rel=0.07)


@pytest.mark.parametrize("payload", ["x" * 300, "v1.2.3"], ids=["long", "short"])
@pytest.mark.parametrize("every", ["2s", "20ms"], ids=["alone", "together"])
def test_user_events_are_compressed_as_on_sim(payload, every) -> None:
    event = f"{{event: {{name: deploy, target: node-1, payload: {payload}}}}}"
    steps = f"{{repeat: {{times: 8, every: {every}, steps: [{event}]}}}}"
    cluster = "nodes: 6, profile: wan, overrides: {push_pull_interval: 0s}"
    exact, modelled = bytes_on_both(cluster, steps, "16s")
    assert modelled == pytest.approx(exact, rel=0.1)
