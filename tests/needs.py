"""Test requirements besides Python, make and git: `@pytest.mark.needs("serf", "namespaces")`.

A test with a missing requirement is skipped, with the reason. With `--stage`, which CI uses, it
fails instead.
"""

import os
import shutil
import sysconfig
from functools import cache
from pathlib import Path

import pytest

from swimnomad.clusters.docker.engine import ContainerEngine
from swimnomad.errors import SwimnomadError
from swimnomad.live.hosts.cpu_groups import group_folder
from swimnomad.live.hosts.isolation import check_possible
from swimnomad.live.hosts.packet_forwarder import why_no_device

PROGRAMS = {
    "chromium": "the Debian package chromium",
    "consul": "the conda-forge package consul, version 1.7.3",
    "curl": "the Debian package curl",
    "docker-compose-5.3": "it as `install_compose_5_3` in .ci/engine.sh does",
    "dskit-node": "it with `go install -C examples/dskit`",
    "fping": "the Debian package fping",
    "go": "Go, or requirements/go.txt",
    "ip": "the Debian package iproute2",
    "java": "the Debian package default-jdk-headless",
    "jq": "the Debian package jq",
    "memberlist-node": "it with `go build -C reproduce/load/member -o DIRECTORY/memberlist-node`",
    "mtr": "the Debian package mtr-tiny",
    "nc": "the Debian package netcat-openbsd",
    "nft": "the Debian package nftables",
    "node": "Node.js",
    "nomad": "the conda-forge package nomad, version 1.11.3",
    "openssl": "the Debian package openssl",
    "ping": "the Debian package iputils-ping",
    "prometheus": "the conda-forge package prometheus, version 2.34.0",
    "prometheus-alertmanager": "the Debian package prometheus-alertmanager",
    "serf": "the Debian package serf",
    "strace": "the Debian package strace",
    "tcpdump": "the Debian package tcpdump",
    "tshark": "the Debian package tshark",
}
"""How to install each program."""


def _without_namespaces() -> str:
    """Return why this user cannot create network namespaces here, or an empty string."""
    try:
        check_possible()
    except SwimnomadError as error:
        return str(error)
    return ""


def _without_engine() -> str:
    try:
        ContainerEngine.find()
    except SwimnomadError as error:
        return str(error)
    return ""


def _without_cpu_groups() -> str:
    try:
        with group_folder():
            return ""
    except SwimnomadError as error:
        return str(error)


def _without_compiler() -> str:
    if shutil.which("cc") and Path(sysconfig.get_path("include"), "Python.h").exists():
        return ""
    return "no C compiler for Python modules: install the Debian packages gcc and python3-dev"


FEATURES = {
    "compiler": _without_compiler,
    "cpu groups": _without_cpu_groups,
    "namespaces": _without_namespaces,
    "tun": why_no_device,
    "engine": _without_engine,
}
"""For each feature, a function that returns why it is missing, or an empty string."""


@cache
def why_missing(need: str) -> str:
    """Return why a requirement is not met, or an empty string."""
    if need in FEATURES:
        return FEATURES[need]()
    origin = PROGRAMS[need]
    return "" if shutil.which(need) else f"the program {need} is missing: install {origin}"


def needs_of(item: pytest.Item) -> list[str]:
    """Return all requirements of a test."""
    return [need for mark in item.iter_markers("needs") for need in mark.args]


def pytest_itemcollected(item: pytest.Item) -> None:
    # Check this in every stage, because most tests with requirements run only in the full run.
    if unknown := set(needs_of(item)) - PROGRAMS.keys() - FEATURES.keys():
        raise pytest.UsageError(
            f"{item.nodeid}: add {', '.join(sorted(unknown))} to tests/needs.py"
        )


def pytest_runtest_setup(item: pytest.Item) -> None:
    missing = {need: why for need in needs_of(item) if (why := why_missing(need))}
    if not missing:
        return
    # CI sets this variable to the reason if it cannot start a Docker engine.
    if "engine" in missing and (reason := os.environ.get("SWIMNOMAD_NO_ENGINE")):
        pytest.skip(reason)
    if item.config.option.stage:
        pytest.fail("; ".join(missing.values()), pytrace=False)
    pytest.skip("; ".join(missing.values()))
