"""ACL token expiry, in virtual time."""

import msgspec
import pytest

from swimnomad.nomad.api.acl import ACLResolveToken, ACLUpsertTokens, Token, TokenFound
from swimnomad.nomad.api.fields import NANOSECONDS, codec_of, parse_time, time_text
from swimnomad.nomad.config.load import load_config
from swimnomad.nomad.requests.acl import ACLRequests, lifetime_problems, with_expiry
from swimnomad.nomad.state.commands import upsert_tokens
from swimnomad.nomad.state.store import StateStore
from tests.live.http.asgi_client import stream
from tests.live.http.job_support import JobSite
from tests.live.http.role_table import BODIES, STREAMS, is_served, samples
from tests.nomad.consensus_fakes import apply
from tests.nomad.request_support import region
from tests.nomad.state.state_support import token

MANAGER = token(9, type="management", policies=None)
EXPIRED = (403, "ACL token expired")


class AclSite(JobSite):
    def __init__(self):
        super().__init__(0, acl=True)
        apply(self.state, upsert_tokens((MANAGER,)))

    async def admin(self, method, path, body=None):
        return await self.ask(method, f"/v1/{path}", body, X_Nomad_Token=MANAGER.secret_id)

    async def create(self, **fields):
        return await self.admin("PUT", "acl/token", {"Type": "management", **fields})

    async def use(self, made, path="nodes"):
        answer = await self.ask("GET", f"/v1/{path}", X_Nomad_Token=made["SecretID"])
        return answer.status, answer.text


@pytest.mark.parametrize("ttl", ["2m", 120 * NANOSECONDS])
async def test_token_works_until_ttl_expires(ttl):
    one = AclSite()
    made = (await one.create(ExpirationTTL=ttl)).json
    assert made["ExpirationTTL"] == "2m0s"
    assert parse_time(made["ExpirationTime"]) - parse_time(made["CreateTime"]) == 120 * NANOSECONDS
    await one.services.sleep(119)
    assert await one.use(made) == (200, "[]")
    await one.services.sleep(2)
    assert await one.use(made) == await one.use(made, "acl/token/self") == EXPIRED
    (listed,) = (await one.admin("GET", "acl/tokens?filter=ExpirationTime+is+not+nil")).json
    assert listed["ExpirationTime"] == made["ExpirationTime"]
    await one.admin("PUT", "system/gc")
    assert list(one.state.tokens()) == [one.state.token(MANAGER.accessor_id)]


async def test_expiration_time_keeps_nanosecond_precision():
    one = AclSite()
    time = time_text(int(one.services.wall_time() + 600) * NANOSECONDS + 123_456_789)
    assert (await one.create(ExpirationTime=time)).json["ExpirationTime"] == time
    assert parse_time("2030-01-01T02:00:00.5+02:00") == parse_time("2030-01-01T00:00:00.5Z")


@pytest.mark.parametrize(
    "fields",
    [
        {"ExpirationTTL": "", "ExpirationTime": None},
        {"ExpirationTTL": 0, "ExpirationTime": "0001-01-01T00:00:00Z"},
    ],
)
async def test_zero_values_mean_no_expiry(fields):
    made = (await AclSite().create(**fields)).json
    assert made.keys().isdisjoint(fields)


async def test_invalid_ttl_is_rejected():
    one = AclSite()
    for fields, text in [
        ({"ExpirationTTL": "59s"}, "cannot be less than 1m0s in the future (was 59s)"),
        ({"ExpirationTTL": "25h"}, "cannot be more than 24h0m0s in the future (was 25h0m0s)"),
        ({"ExpirationTTL": "2562047h"}, "cannot be more than 24h0m0s"),
        ({"ExpirationTTL": "-1h"}, "TTL '-1h0m0s' should not be negative"),
        ({"ExpirationTTL": "soon"}, "ExpirationTTL: "),
        ({"ExpirationTime": "2001-01-01T00:00:00Z"}, "cannot be before create time"),
        ({"ExpirationTime": "1970-01-01T00:00:00Z"}, "ExpirationTime: expected a time between"),
        ({"ExpirationTime": "2030-01-01 00:00"}, "ExpirationTime: expected an RFC 3339 time"),
    ]:
        answer = await one.create(**fields)
        assert (answer.status, text in answer.text) == (400, True), answer.text
    assert len(list(one.state.tokens())) == 1


def test_ttl_limits_are_configurable(tmp_path):
    path = tmp_path / "agent.hcl"
    path.write_text('acl { token_min_expiration_ttl = "5s" token_max_expiration_ttl = "720h" }')
    loaded = load_config([str(path)], dev=True)
    for seconds, errors in ((4, 1), (5, 0), (720 * 3600, 0), (720 * 3600 + 1, 1)):
        made = with_expiry(token(1, expiration_ttl=float(seconds)))
        assert len(lifetime_problems(made, loaded.config.acl)) == errors
    assert not loaded.config.foreign


async def test_update_cannot_change_or_remove_expiry():
    one = AclSite()
    made = (await one.create(ExpirationTTL="1h")).json
    path = f"acl/token/{made['AccessorID']}"
    for body in (made, {"AccessorID": made["AccessorID"], "Type": "management"}):
        updated = (await one.admin("PUT", path, body | {"Name": "new"})).json
        assert (updated["Name"], updated["ExpirationTime"]) == ("new", made["ExpirationTime"])
    for name, value in (("TTL", "2h"), ("Time", "2100-01-01T00:00:00Z")):
        answer = await one.admin("PUT", path, made | {f"Expiration{name}": value})
        assert answer.status == 400
        assert f"cannot update expiration {name}".lower() in answer.text.lower()


async def test_expired_token_is_rejected_like_unknown_token():
    one = AclSite()
    expired = token(1, type="management", policies=None, expiration_time_ns=1)
    apply(one.state, upsert_tokens((expired,)))
    refused = 0
    for sample in samples():
        if sample.target in STREAMS or sample.target.startswith(("/v1/agent/join", "/v1/acl/boot")):
            continue
        if not await is_served(one.app, sample, token(2).secret_id):
            body = BODIES.get(sample.target.partition("?")[0], {})
            secret = expired.secret_id
            answer = await one.ask(sample.method, sample.target, body, X_Nomad_Token=secret)
            assert (answer.status, answer.text) == EXPIRED, sample
            refused += 1
    assert refused > 70
    for path in ("agent/monitor", "event/stream", "swimnomad/events"):
        assert await one.use({"SecretID": expired.secret_id}, path) == EXPIRED, path


async def test_event_stream_sends_no_events_after_token_expires():
    one = AclSite()
    made = (await one.create(ExpirationTTL="1m")).json
    headers = {"X-Nomad-Token": made["SecretID"]}
    async with stream(one.app, "/v1/event/stream?topic=Node", headers=headers) as events:
        assert await events.pieces.receive() == b"{}\n"
        await one.services.sleep(61)
        one.add_node(1)
        assert [piece async for piece in events.pieces] == [b"ACL token expired"]


async def test_older_client_never_receives_expired_token():
    one = await region(1, acl_enabled=True)
    apply(one.state, upsert_tokens((token(1, expiration_time_ns=1),)))
    request = ACLResolveToken(region="global", secret_id=token(1).secret_id)
    found = await one.agents[0].agent.ask(request)
    sent = codec_of(TokenFound).decode_untrusted(codec_of(TokenFound).encode(found))
    assert (sent.token, sent.is_expired) == (None, True)


async def test_token_is_not_kept_if_older_leader_drops_expiry(monkeypatch):
    upsert = ACLRequests.upsert_tokens

    async def older_leader(self, request: ACLUpsertTokens):
        tokens = tuple(msgspec.structs.replace(one, expiration_ttl=None) for one in request.tokens)
        return await upsert(self, msgspec.structs.replace(request, tokens=tokens))

    monkeypatch.setattr(ACLRequests, "upsert_tokens", older_leader)
    one = AclSite()
    answer = await one.create(ExpirationTTL="1h")
    assert (answer.status, len(list(one.state.tokens()))) == (501, 1)


def test_expiring_token_survives_a_snapshot():
    expiring = token(1, expiration_time_ns=5 * NANOSECONDS, expiration_ttl=60.0)
    assert codec_of(Token).decode_untrusted(codec_of(Token).encode(expiring)) == expiring
    state, restored = StateStore(), StateStore()
    apply(state, upsert_tokens((expiring, token(2))))
    restored.restore(state.snapshot())
    assert list(restored.tokens()) == list(state.tokens())
    assert restored.token_of_secret(expiring.secret_id).is_expired(5.0)
