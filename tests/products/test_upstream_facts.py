"""Our tables agree with the recorded flags of the real programs, and with the rendered charts."""

import json
import re

import pytest
import yaml

from reproduce.verdicts import upstream
from swimnomad.products.catalog import product_named
from swimnomad.products.configuration.settings import read_configuration
from swimnomad.products.configuration.unknown_keys import plain_name

FLAGS = json.loads(upstream.FLAGS.read_text())
RELEASES = json.loads(upstream.CHARTS.read_text())
PRODUCTS = pytest.mark.parametrize("name", FLAGS)


def read(tmp_path, name, document, file="config.yaml"):
    path = tmp_path / file
    path.write_text(document if isinstance(document, str) else yaml.safe_dump(document))
    return read_configuration(path, product_named(name))


def effective(config):
    product, settings, version = config.product, config.settings, config.version
    values = product.values(settings, version=version) | product.agent_values(version) | settings
    return values | {"tokens_file_path": bool(values["tokens_file_path"])}


def other_value(default):
    if default in ("true", "false"):
        return str(default == "false").lower()
    return "7" if default.isdecimal() else "7s" if re.match(r"\d", default) else "other"


@PRODUCTS
def test_real_defaults_of_all_flags_are_ours(name, tmp_path):
    flags = FLAGS[name] | {"ring.store": "memberlist"}
    config = read(tmp_path, name, {"args": [f"-{flag}={its}" for flag, its in flags.items()]})
    assert len(flags) > 80
    # Only Helm values say how many nodes the rings of the other components have.
    assert all(
        re.search(r"ring\.(heartbeat-period|num-tokens)$", key) for key in config.unsimulated
    )
    assert set(config.unsimulated.values()) <= {"traffic"}
    assert effective(config) == effective(read(tmp_path, name, {"args": []}))


@PRODUCTS
def test_each_flag_is_simulated_harmless_or_unknown(name, tmp_path):
    layout, dropped = product_named(name).layout, []
    for flag, default in FLAGS[name].items():
        config = read(tmp_path, name, {"args": [f"-{flag}={other_value(default)}"]})
        is_harmless = re.search(layout.harmless, plain_name(layout, flag))
        if not (config.settings or flag in config.unsimulated or is_harmless):
            dropped.append(flag)
    assert dropped == []


def rendered_configuration(release):
    document = {"args": release["flags"]}
    for path, value in release["settings"].items():
        *blocks, key = path.split(".")
        block = document
        for name in blocks:
            block = block.setdefault(name, {})
        block[key] = value
    return document


@pytest.mark.parametrize("release", RELEASES, ids=lambda release: release["chart"])
def test_values_give_the_settings_and_the_pods_of_the_rendered_chart(release, tmp_path):
    name = release["chart"].partition("-")[0]
    values = read(tmp_path, name, release["values"], "values.yaml")
    rendered = read(tmp_path, name, rendered_configuration(release))
    assert effective(values) == effective(rendered)
    assert values.unsimulated == {}
    # The periods and tokens of the other rings are compared below.
    for key in (key for key, area in rendered.unsimulated.items() if area != "traffic"):
        assert f"Its {key} was ignored." in values.assumptions[-1]
    for workload in filter(lambda one: one.other_ring, values.workloads):
        block = rf"{workload.name.replace('-', '_')}\.\w*ring\.heartbeat_period"
        periods = [its for key, its in release["settings"].items() if re.fullmatch(block, key)]
        assert (workload.other_ring.heartbeat_period == 60) == (periods == ["1m"])
    expected = {
        re.sub(rf"^(?:demo-)?(?:{name}-)?", "", f"{workload}-{number}" if number else workload)
        for workload, replicas in release["replicas"].items()
        for number in range(replicas)
    }
    if values.version:  # Tempo 2's query frontend is in the Service, and runs no memberlist.
        expected.remove("query-frontend")
    assert {pod.removesuffix("-0") for one in values.workloads for pod in one.pods} == expected


def test_real_defaults_of_all_keys_are_ours(tmp_path):
    keys = json.loads(upstream.KEYS.read_text())
    stores = {key: "memberlist" for key in keys if key.endswith("kvstore.store")}
    document = rendered_configuration({"flags": [], "settings": keys | stores})
    config = read(tmp_path, "mimir", document)
    assert len(keys) > 300
    assert all(
        re.search(r"ring\.(heartbeat_period|num_tokens)$", key) for key in config.unsimulated
    )
    assert effective(config) == effective(read(tmp_path, "mimir", {"args": []}))
