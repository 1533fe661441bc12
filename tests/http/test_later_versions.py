"""What Nomad added after 1.0.4 is either honoured or rejected by name."""

from __future__ import annotations

import pytest

from tests.http.job_support import JobSite
from tests.http.test_state_endpoints import refused
from tests.nomad.state.state_support import uuid

POLICY = {"Name": "p", "Rules": 'node { policy = "read" }'}
TOKEN = {"Type": "client", "Policies": ["p"]}


def rejection(feature):
    return 501, f"swimnomad does not support {feature}: its API is that of Nomad 1.0.4"


async def test_unsupported_endpoints_name_their_feature():
    one = JobSite()
    for method, path, feature in [
        ("GET", "/v1/vars?prefix=a", "variables"),
        ("PUT", "/v1/var/a/b", "variables"),
        ("GET", "/v1/job/a/b/services", "service discovery"),
        ("GET", f"/v1/allocation/{uuid(1)}/checks", "service discovery"),
        ("GET", "/v1/acl/role/name/a", "ACL roles"),
        ("PUT", "/v1/acl/auth-method", "ACL auth methods"),
        ("POST", "/v1/acl/token/onetime", "one-time tokens"),
        ("POST", "/v1/client/metadata", "dynamic node metadata"),
        ("PUT", "/v1/job/web/versions/golden/tag", "job version tags"),
        ("DELETE", "/v1/evaluations", "deleting evaluations"),
        ("GET", "/.well-known/jwks.json", "workload identities"),
    ]:
        assert await refused(one, method, path) == rejection(feature), path


@pytest.mark.parametrize(
    ("path", "body", "zero", "field", "feature"),
    [
        (
            "acl/policy/p",
            POLICY,
            {"JobACL": {"Namespace": "", "JobID": ""}},
            {"jobacl": {"Namespace": "default", "JobID": "web"}},
            'policies for workload identities (field "JobACL")',
        ),
        (
            "acl/token",
            TOKEN,
            {"Roles": []},
            {"Roles": [{"Name": "ops"}]},
            'ACL roles (field "Roles")',
        ),
    ],
)
async def test_an_unsupported_field_is_rejected_unless_zero(path, body, zero, field, feature):
    one = JobSite(acl=True)
    secret = (await one.write("acl/bootstrap"))["SecretID"]
    before = one.state.last_index
    answer = await one.ask("PUT", f"/v1/{path}", body | field, X_Nomad_Token=secret)
    assert (answer.status, answer.text) == rejection(feature)
    assert one.state.last_index == before
    assert (await one.ask("PUT", f"/v1/{path}", body | zero, X_Nomad_Token=secret)).status == 200
