"""HashiCorp's own tests of Nomad 1.0.4's Go client, unchanged, against our agents."""

from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.interop.nomad_api_suite import ApiSuite

pytestmark = [pytest.mark.nomad_api, pytest.mark.live, pytest.mark.needs("go", "namespaces", "ip")]

SUBJECTS = [
    *("acl", "agent", "event_stream", "namespace", "nodes", "operator", "operator_metrics"),
    *("regions", "search", "status", "system", "jobs", "evaluations", "allocations"),
    *("scaling", "api", "csi"),
]
"""The API areas whose test files are run.

There is no test file for deployments. The remaining files start no agent, or require
task files or Nomad Enterprise.
"""

ONE_NAMESPACE = "only the default namespace exists, and no other can be registered"
LEFT_OUT = {
    "TestNamespaces_Register": ONE_NAMESPACE,
    "TestNamespace_Info": ONE_NAMESPACE,
    "TestNamespaces_Delete": ONE_NAMESPACE,
    "TestNamespaces_List": ONE_NAMESPACE,
    "TestEvent_Stream_CloseCtx": (
        "fails at random with any server: if the client's reader starts before the test cancels,"
        " its `select` may deliver the cancellation error as an event"
    ),
}
"""Skipped tests for these subjects, with the reasons."""


@pytest.fixture(scope="module")
def suite(tmp_path_factory):
    return ApiSuite(tmp_path_factory.mktemp("nomad-api"))


@pytest.mark.parametrize("subject", SUBJECTS)
def test_hashicorps_tests_pass(suite, subject):
    names = [name for name in suite.tests_of(subject) if name not in LEFT_OUT]
    assert names
    with ThreadPoolExecutor(3) as pool:  # A test spends most of its time waiting for an election.
        failures = [output for output in pool.map(suite.run, names) if output]
    if failures:
        pytest.fail("\n".join(failures), pytrace=False)


def test_excluded_tests_exist(suite):
    assert set(LEFT_OUT) <= {name for subject in SUBJECTS for name in suite.tests_of(subject)}


def test_test_that_did_not_run_counts_as_failed(suite):
    assert "no tests to run" in suite.run("TestThatDoesNotExist")
