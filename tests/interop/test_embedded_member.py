"""`swimnomad.join` in one encrypted pool with real Serf agents."""

import base64

import pytest
import trio

import swimnomad
from swimnomad import BroadcastEvent, MembershipEvent, QueryEvent
from tests.interop.pools import PATIENCE, fresh_host, mixed_pool, until, until_seen

pytestmark = [pytest.mark.live, pytest.mark.needs("serf"), pytest.mark.real_clock]

KEY = bytes(range(32))
NEW_KEY = base64.b64encode(bytes(range(16))).decode()


async def test_embedded_member_interoperates_with_serf(tmp_path):
    seen = []

    async def serve(member):
        async for event in member.events():
            if isinstance(event, QueryEvent):
                await member.reply(event, b"embedded")
            elif isinstance(event, BroadcastEvent):
                seen.append((event.name, event.payload))
            elif isinstance(event, MembershipEvent):
                seen.append((event.kind, event.member.name))

    async def until_event(*event):
        async def has_arrived():
            return event in seen

        await until(f"the event {event}", has_arrived)

    async with mixed_pool(tmp_path, key=KEY) as pool, trio.open_nursery() as nursery:
        one, two = await pool.real("one"), await pool.real("two")
        await two.join(one)
        joining = swimnomad.join(
            [one.host], name="app", tags={"role": "cache"}, keys=[KEY], bind=fresh_host()
        )
        async with joining as member:
            nursery.start_soon(serve, member)
            await until_seen([one, two], dict.fromkeys(("one", "two", "app"), "alive"))
            assert (await two.members())["app"][1] == {"role": "cache"}

            await member.broadcast("invalidate", b"user:42")
            await until("Serf has the event", lambda: two.has_received("invalidate"))
            await one.send_event("deploy", "v1")
            await until_event("deploy", b"v1")

            result = await member.query("who", nodes=["one", "two"], timeout=PATIENCE)
            assert result.replies == {"one": b"one", "two": b"two"}
            assert (await two.query("who"))[1]["app"] == "embedded"

            await one.set_tag("role", "web")
            await until_event("update", "one")
            assert [found.name for found in member.members(tags={"role": "web"})] == ["one"]
            result = await member.query("who", tags={"role": "web"})
            assert (result.replies, result.acks) == ({"one": b"one"}, {"one"})

            await member.install_key(NEW_KEY)
            assert await one.change_keys("use", NEW_KEY) == ""
            await member.remove_key(KEY)
            assert (member.keys, await two.keys()) == ([NEW_KEY], {NEW_KEY: 3})

            await two.kill()
            await until_event("failed", "two")
            await member.force_leave("two")
        await until_seen([one], {"one": "alive", "two": "left", "app": "left"})
