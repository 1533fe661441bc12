"""Masking of secrets in log lines and configuration text."""

import json
import re
import time

import pytest

from reproduce.diagnosis.recorded import DIRECTORY, MIXED, recorded_incidents
from swimnomad.base.redaction import KnownSecrets, redact, redact_arguments
from swimnomad.base.values import REDACTED

TOKEN = "00000000-1111-2222-3333-444444444444"
KEY = "EXAMPLEEXAMPLEEXAMPLEEXAMPLEEXAMPLEEXAMPLEA="
SECRETS = [
    ("url=/v1/agent/self?token=§ from=10.0.0.9:5555", TOKEN),
    ("url=/v1/agent/self?token=§&stale=1", TOKEN),
    ("method=GET url=/v1/acl/info/§ from=10.0.0.9:41234", TOKEN),
    ("http: Request GET /v1/kv/§, error: No cluster leader", "app/swordfish"),
    ("request failed: method=GET path=/v1/acl/token/§", TOKEN),
    ('msg="POST /§ (500) 1ms"', "hooks/abc"),
    ('{"uri":"/§","status":500}', "hooks/abc"),
    ('err="Post \\"https://hooks.example.com/services/§\\": i/o timeout"', "T0/B0/Wq8Fake01"),
    ("cannot notify https://ntfy.example.com/§.", "swordfish"),
    ("(see http://chat:8065/§)", "hooks/abc"),
    ("https://example.com/api/v1/query?sig=§&wait=5s", "abc"),
    ("https://example.com?§", "swordfish"),
    ("https://example.com/?§", "c3dvcmQ1="),
    ("https://example.com/#§", "access=abc"),
    ("GET http://[::1]:8500/v1/kv/§", "admin@example.com"),
    ("GET http://10.0.0.1:8500/v1/kv/§", "admin@example.com"),
    ("pulling https://example.com/loki/§", "image@sha256:0123"),
    ("http://a:1/§,http://b:2/ready", "abc"),
    ("failed (token=§), retrying", "abc"),
    ("Cookie: §", "theme=dark; session=abc"),
    ("Set-Cookie: §", "id=abc; HttpOnly"),
    ('error="bad request: token=§"', "abc"),
    ('Failed to install key: key=§ error="timeout"', KEY),
    ("key=§", "EXAMPLE+EXAMPLE/EXAMPLE1EXAMPLEA"),
    ("Successfully installed §.", KEY),
    ("expected true or false, got '§'", "EXAMPLEEXAMPLEEXAMPLEA=="),
    ("url=https://§@vault.example.com:8200", "admin:example-password"),
    ("url=https://§@vault.example.com/v1", "admin:p@ss"),
    ("s3://§@eu-west-1/", "EXAMPLE:ab/cd+ef"),
    ("redis://§@cache:6379", ":1234"),
    ("https://§@example.com/", "example-token"),
    ("http://a:1,http://§@b:2", "user:word"),
    ("password=§ user=admin", "a&b,c;d"),
    ('password="§" user=admin', 'two \\" words'),
    ("password = '§'", "two words"),
    ('password="§', "cut off"),
    ("password: §", "swordfish"),
    ("password=§", "1234"),
    ("login --password § --user admin", "swordfish"),
    ('password="§"', "{braces}"),
    ("      secretAccessKey: §", "*example-password"),
    ("provider=aws secret_access_key=§ tag_key=role", "ab/cd"),
    ("CONSUL_HTTP_TOKEN=§", TOKEN),
    ("X-Consul-Token: §", "abcdefab-1111-2222-3333-444444444444"),
    ("map[X-Nomad-Token:[§]]", TOKEN),
    ("{AccessorID:a SecretID:§ Name:b}", TOKEN),
    ('{"SecretID": "§", "Name": "b"}', TOKEN),
    ('{"X-Vault-Token":["§"]}', "hvs.example"),
    ('{"log":"login password=\\"§\\" failed"}', "two words"),
    ('{"log":"{\\"api_key\\":\\"§\\"}"}', "abc"),
    ("Authorization: Bearer §", "eyJhbGciOiJIUzI1NiJ9.e30.abc"),
    ("Authorization: Basic §", "YTpi"),
    ("header X-Consul-Token: § was refused", "short"),
    ("header x-nomad-token:§ was refused", "1234"),
    ("X-Api-Key: §, Accept: */*", "abc"),
    ("Authorization: Bearer § from=10.0.0.9", "abc"),
    ("sent bearer § twice", "a.b"),
    ("Authorization: Token §", "abc"),
    ("consul members -token § -wan", TOKEN),
    ("serf agent -encrypt §", "EXAMPLE+EXAMPLE/EXAMPLE1EXAMPLEA"),
    ('token "§" has expired', TOKEN),
]


@pytest.mark.parametrize(("form", "secret"), SECRETS)
def test_only_the_secret_is_masked(form, secret):
    masked = form.replace("§", REDACTED)
    assert redact(form.replace("§", secret)) == masked
    assert redact(masked) == masked


@pytest.mark.parametrize(("form", "secret"), SECRETS)
def test_json_line_stays_valid(form, secret):
    line = json.dumps({"msg": form.replace("§", secret), "level": "warn"})
    assert json.loads(redact(line)) == {"msg": form.replace("§", REDACTED), "level": "warn"}


@pytest.mark.parametrize(
    "line",
    [
        "vault: cannot renew token: connection refused",
        "failed to read token: EOF",
        "cannot read the bearer token file",
        "cannot create token: 403 (Permission denied)",
        'msg="notify queue full, dropping message" key=collectors/ring',
        "provider=aws tag_key=role tag_value=server",
        "Encrypt: Gossip: false, TLS-Outgoing: false",
        "encrypt=true tokens=128 token= next=1",
        "serf: EventMemberJoin: vault-token 10.0.0.1",
        "dial tcp my-secret:7946: i/o timeout",
        "Failed to resolve loki-auth:7946: no such host",
        "GET http://10.0.0.1:8500/v1/agent/members?wan=1",
        'Get "http://[::1]:8500/v1/status/leader?stale": EOF',
        "open /var/lib/consul/raft/raft.db: no space left, path=/data/serf/local.snapshot",
        "dialing dns:///ingester:9095 and unix:///run/app.sock",
        '{"url":"/v1/kv?token=","level":"warn"}',
        '{"token":null,"auth":{"kind":"none"},"secret":5}',
        f"Node {TOKEN} has a conflicting ID",
    ],
)
def test_ordinary_line_is_unchanged(line):
    assert redact(line) == line


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("POST /charge/17 HTTP/1.1", None),
        ("cannot reach http://ledger:8000/charge?order=17", None),
        ("http://{address}:{port}/peers.json", None),
        ("POST /charge?token=abc HTTP/1.1", "POST /charge?token=<redacted> HTTP/1.1"),
        ("cannot reach https://hooks.example.com/abc", "cannot reach https://hooks.example.com/§"),
    ],
)
def test_program_keeps_its_requests_to_other_nodes(text, expected):
    assert redact(text, of_program=True) == (expected or text).replace("§", REDACTED)


@pytest.mark.parametrize(
    ("value", "secret"),
    [
        ("shop:§@tcp(db:3306)/shop", "swordfish"),
        ("ghp_§", "FakeFakeFakeFake0123"),
        ("T0000/B0000/§", "Wq8FakeWebhookSecret01"),
        ("§", TOKEN),
    ],
)
def test_secret_of_a_variable_with_any_name_is_masked_in_logs(value, secret):
    with KnownSecrets({"X": value.replace("§", secret), "ROLE": "ingester-zone-a-1"}):
        assert redact(f"ingester-zone-a-1 uses {secret}") == f"ingester-zone-a-1 uses {REDACTED}"


def test_unterminated_quote_masks_only_its_own_line():
    assert redact('token="abc\nnext') == f'token="{REDACTED}\nnext'


@pytest.mark.parametrize("directory", [DIRECTORY, MIXED], ids=["plain", "mixed"])
def test_recorded_logs_lose_only_the_keys_in_their_urls(directory):
    for incident in recorded_incidents(directory):
        for text in incident.texts.values():
            for line in text.split("\n"):
                assert redact(line) == re.sub(r"((?<=/v1/kv/)|(?<=/v1/var/))[\w/]+", REDACTED, line)


@pytest.mark.parametrize(
    "piece",
    [
        "token",
        "token:",
        "token ",
        'token="',
        "key=",
        "://",
        "://a:",
        "@",
        "\\",
        " ",
        ")",
        "&a",
        "A",
        "x-",
        "/",
        " /",
        ",a",
        "://a/",
        "?",
        ".",
    ],
)
@pytest.mark.parametrize(
    "start", ["token", "token=", 'token="', "key", "@://a:", "bearer a", "url=/"]
)
def test_time_is_linear_on_hostile_lines(start, piece):
    # This takes milliseconds of CPU time; a quadratic pattern would take minutes.
    before = time.thread_time()
    redact(start + piece * (200_000 // len(piece)))
    assert time.thread_time() - before < 5


def test_flag_names_its_value_in_a_command_line():
    key = "A" * 32  # Its 24 bytes have no padding by which to recognize it.
    words = ["agent", "-encrypt", key, f"--encrypt={key}", "--api-key", "made-up", "--node", "n1"]
    masked = "agent -encrypt <redacted> --encrypt=<redacted> --api-key <redacted> --node n1"
    assert " ".join(redact_arguments(words)) == masked
