"""The JSON form of a policy's rules."""

import pytest

from swimnomad.live.http.state_json import rules_json

NOTHING = dict.fromkeys(
    ("Agent", "HostVolumes", "Namespaces", "Node", "Operator", "Plugin", "Quota")
)


@pytest.mark.parametrize(
    ("rules", "said"),
    [
        ("", {}),
        ("agent {", {}),
        (
            'agent { policy = "read" }\nplugin { policy = "list" }',
            {"Agent": {"Policy": "read"}, "Plugin": {"Policy": "list"}},
        ),
        ('{"quota": {"policy": "write"}}', {"Quota": {"Policy": "write"}}),
        (
            'namespace "a" { capabilities = ["read-fs"] }\nnamespace "b" { policy = "deny" }',
            {
                "Namespaces": [
                    {"Name": "a", "Policy": "", "Capabilities": ["read-fs"]},
                    {"Name": "b", "Policy": "deny", "Capabilities": ["deny"]},
                ]
            },
        ),
        (
            'host_volume "v*" { policy = "write" }',
            {
                "HostVolumes": [
                    {
                        "Name": "v*",
                        "Policy": "write",
                        "Capabilities": ["mount-readonly", "mount-readwrite"],
                    }
                ]
            },
        ),
    ],
)
def test_rules_are_grouped_by_section(rules: str, said: dict[str, object]) -> None:
    assert rules_json(rules) == {**NOTHING, "Raw": rules, **said}
