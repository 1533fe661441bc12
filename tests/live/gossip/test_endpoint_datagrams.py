import math
import random
import socket

import pytest
import trio

from swimnomad.base.names import Address
from swimnomad.base.timers import CancelTimer, SetTimer, TimerFired
from swimnomad.errors import OperationError, UsageError
from swimnomad.live.gossip.bind import bind_pair
from swimnomad.live.gossip.counters import DatagramDropped, SendFailed
from swimnomad.live.gossip.endpoint import EndpointLimits, GossipEndpoint
from swimnomad.protocol.swim.effects import Emit, SendDatagram
from swimnomad.protocol.swim.inputs import DatagramReceived, DeferrableTimer, Shutdown, Start
from swimnomad.protocol.swim.remarks import Remark
from swimnomad.protocol.swim.timers import ProbeTick
from tests.live.live_support import Alarm, Answered, Ask, Noted, Toy, fresh_address, open_endpoint

pytestmark = pytest.mark.live


def echo() -> Toy:
    return Toy({DatagramReceived: lambda one, _: [SendDatagram(one.source, one.data)]})


async def test_first_input_is_start_with_bound_address_and_last_is_shutdown() -> None:
    core, wanted = Toy(), fresh_address()
    with trio.fail_after(10):
        async with open_endpoint(core, wanted) as endpoint:
            assert endpoint.address.host == wanted.host
            assert endpoint.address.port != 0
    assert core.inputs == [Start(endpoint.address), Shutdown()]


async def test_datagrams_include_source_and_replies_use_bound_port() -> None:
    core = echo()
    with trio.fail_after(10):
        async with open_endpoint(core, fresh_address()) as endpoint:
            with trio.socket.socket(type=socket.SOCK_DGRAM) as peer:
                await peer.bind((fresh_address().host, 0))
                await peer.sendto(b"hello", tuple(endpoint.address))
                data, source = await peer.recvfrom(100)
                assert (data, Address(*source)) == (b"hello", endpoint.address)
                assert core.inputs[1] == DatagramReceived(b"hello", Address(*peer.getsockname()))


async def test_empty_datagrams_are_ignored_and_large_ones_are_not_truncated() -> None:
    core = echo()
    with trio.fail_after(10):
        async with open_endpoint(core, fresh_address()) as endpoint:
            with trio.socket.socket(type=socket.SOCK_DGRAM) as peer:
                await peer.bind((fresh_address().host, 0))
                large = random.Random(1).randbytes(65_000)
                for data in (b"", large):
                    await peer.sendto(data, tuple(endpoint.address))
                assert await peer.recv(65_536) == large
    assert len(core.seen(DatagramReceived)) == 1


async def test_send_failure_is_counted_and_logged() -> None:
    # The OS rejects both port 0 and an oversized datagram.
    nowhere, discard = Address("127.0.0.1", 0), Address("127.0.0.1", 9)
    core = Toy(
        {
            DatagramReceived: lambda _, now: [
                SendDatagram(nowhere, b"x"),
                SendDatagram(discard, bytes(70_000)),
                SetTimer(Alarm("after"), now),
            ]
        }
    )
    remarks: list[Remark] = []
    with trio.fail_after(10):
        async with open_endpoint(core, fresh_address()) as endpoint:
            endpoint.note_remark = remarks.append
            with socket.socket(type=socket.SOCK_DGRAM) as peer:
                peer.sendto(b"go", tuple(endpoint.address))
            await core.wait_for(TimerFired)
            assert remarks == [
                SendFailed(nowhere, "invalid argument"),
                SendFailed(discard, "message too long"),
            ]
            assert endpoint.counters.send_errors == 2
            assert endpoint.counters.datagrams_out == 0


async def test_timers_fire_in_order_and_not_early_and_can_be_cancelled_or_replaced() -> None:
    def start(_: Start, now: float) -> list[SetTimer | CancelTimer]:
        return [
            SetTimer(Alarm("late"), now + 0.05),
            SetTimer(Alarm("soon"), now + 0.02),
            SetTimer(Alarm("moved"), now + 0.01),
            SetTimer(Alarm("moved"), now + 0.03),
            SetTimer(Alarm("cancelled"), now + 0.01),
            CancelTimer(Alarm("cancelled")),
            CancelTimer(Alarm("unknown")),
        ]

    core = Toy({Start: start})  # type: ignore[dict-item]  # lists of some effects are fine here
    with trio.fail_after(10):
        async with open_endpoint(core, fresh_address()) as endpoint:
            await core.wait_for(TimerFired, 3)
            assert endpoint.timer_count == 0
    assert [one.timer.name for one in core.seen(TimerFired)] == ["soon", "moved", "late"]
    fired = [at - core.times[0] for at in core.times[1:4]]
    assert all(at >= due for at, due in zip(fired, (0.02, 0.03, 0.05), strict=True))


async def test_repeatedly_overdue_timers_do_not_starve_other_tasks() -> None:
    core = echo()
    core.reactions[Start] = lambda _, now: [SetTimer(Alarm("again"), now)]
    core.reactions[TimerFired] = lambda one, now: [SetTimer(one.timer, now)]
    with trio.fail_after(10):
        async with open_endpoint(core, fresh_address()) as endpoint:
            with trio.socket.socket(type=socket.SOCK_DGRAM) as peer:
                await peer.bind((fresh_address().host, 0))
                await peer.sendto(b"hello", tuple(endpoint.address))
                assert await peer.recv(100) == b"hello"


async def test_buffered_datagrams_are_handled_before_overdue_timers() -> None:
    """A resumed process must not suspect members whose acks it has not read yet."""
    core = Toy()
    sockets = bind_pair(fresh_address())
    core.reactions[Start] = lambda _, now: [SetTimer(Alarm("overdue"), -math.inf)]
    with trio.fail_after(10), socket.socket(type=socket.SOCK_DGRAM) as peer:
        peer.sendto(b"ack", tuple(sockets.address))
        async with trio.open_nursery() as nursery:
            nursery.start_soon(GossipEndpoint(core, sockets).serve)
            await core.wait_for(TimerFired)
            nursery.cancel_scope.cancel()
    kinds = [type(one) for one in core.inputs]
    assert kinds == [Start, DatagramReceived, TimerFired, Shutdown]


async def test_datagrams_are_queued_in_order_and_dropped_when_inbox_is_full() -> None:
    limits = EndpointLimits(inbox_items=9, datagrams_per_wake=64)
    core, remarks = Toy(), list[Remark]()
    with trio.fail_after(10):
        async with open_endpoint(core, fresh_address(), limits=limits) as endpoint:
            endpoint.note_remark = remarks.append
            source = fresh_address()
            endpoint._inbox.post(Ask(1))
            for _ in range(40):
                endpoint._deliver(b"flood", source)
            await core.wait_for(DatagramReceived, 8)
            assert core.inputs[1:] == [Ask(1), *[DatagramReceived(b"flood", source)] * 8]
            assert endpoint.counters.datagrams_dropped == 32
            assert remarks == [DatagramDropped(source)] * 32
            assert endpoint.inbox_length == 0


async def test_datagram_and_timer_handling_does_not_wake_endpoint_task() -> None:
    core = Toy({DatagramReceived: lambda _, now: [SetTimer(Alarm("next"), now + 0.01)]})
    with trio.fail_after(10), socket.socket(type=socket.SOCK_DGRAM) as peer:
        async with open_endpoint(core, fresh_address()) as endpoint:
            turns = endpoint.counters.turns
            peer.sendto(b"ping", tuple(endpoint.address))
            await core.wait_for(TimerFired)
            assert endpoint.counters.turns == turns + 1  # only for the timer


@pytest.mark.parametrize("failing", [DatagramReceived, TimerFired])
async def test_core_exception_stops_only_affected_endpoint(failing) -> None:
    def set_timer(_, now):
        return [SetTimer(Alarm("next"), now + 0.01)]

    broken = Toy({DatagramReceived: set_timer, failing: lambda _, now: 1 / 0})
    healthy = Toy({DatagramReceived: set_timer})
    with trio.fail_after(10), socket.socket(type=socket.SOCK_DGRAM) as peer:
        async with open_endpoint(healthy, fresh_address()) as other:
            with pytest.raises(ZeroDivisionError):  # noqa: PT012 - raised when the block ends
                async with open_endpoint(broken, fresh_address()) as endpoint:
                    peer.sendto(b"ping", tuple(endpoint.address))
                    await trio.sleep_forever()
            peer.sendto(b"ping", tuple(other.address))
            await healthy.wait_for(TimerFired)
    assert broken.inputs[-1] == Shutdown()


async def test_timer_grid_delays_probes_but_not_timeouts(autojump_clock) -> None:
    core = Toy(
        {Start: lambda _, now: [SetTimer(ProbeTick(), 10.01), SetTimer(Alarm("ack"), 10.02)]}
    )
    async with trio.open_nursery() as nursery:
        await nursery.start(GossipEndpoint(core, bind_pair(fresh_address()), grid=0.2).serve)
        await core.wait_for(TimerFired, 2)
        nursery.cancel_scope.cancel()
    assert [one.timer for one in core.seen(TimerFired)] == [Alarm("ack"), ProbeTick()]
    assert core.times[1:3] == pytest.approx([10.02, 10.2], abs=0.006)


async def test_execute_returns_result_of_matching_command() -> None:
    core = Toy({Ask: lambda one, _: [Emit(Answered(one.operation, one.text.upper()))]})
    answers: dict[str, str] = {}
    with trio.fail_after(10):
        async with open_endpoint(core, fresh_address()) as endpoint:

            async def ask(text: str) -> None:
                event = await endpoint.execute(lambda number: Ask(number, text))
                assert isinstance(event, Answered)
                answers[text] = event.text

            async with trio.open_nursery() as nursery:
                for text in "abc":
                    nursery.start_soon(ask, text)
    assert answers == {"a": "A", "b": "B", "c": "C"}
    assert len({one.operation for one in core.seen(Ask)}) == 3


async def test_rejected_command_raises_in_caller_and_core_continues() -> None:
    def refuse(one: Ask, _: float) -> list[Emit]:
        if not one.text:
            raise UsageError("say something")
        return [Emit(Answered(one.operation, one.text))]

    core = Toy({Ask: refuse})  # type: ignore[dict-item]  # lists of some effects are fine here
    with trio.fail_after(10):
        async with open_endpoint(core, fresh_address()) as endpoint:
            with pytest.raises(UsageError, match="say something"):
                await endpoint.execute(Ask)
            await endpoint.execute(lambda number: Ask(number, "hello"))


async def test_full_inbox_blocks_commands_without_dropping_them() -> None:
    limits = EndpointLimits(inbox_items=2)
    core = Toy({Ask: lambda one, _: [Emit(Answered(one.operation))]})
    with trio.fail_after(10):
        async with (
            open_endpoint(core, fresh_address(), limits=limits) as endpoint,
            trio.open_nursery() as nursery,
        ):
            for _ in range(50):
                nursery.start_soon(endpoint.execute, Ask)
    assert len(core.seen(Ask)) == 50


async def test_pending_commands_are_indeterminate_when_endpoint_stops() -> None:
    core = Toy()
    errors: list[OperationError] = []

    async def ask(endpoint: GossipEndpoint) -> None:
        with pytest.raises(OperationError) as caught:
            await endpoint.execute(Ask)
        errors.append(caught.value)

    with trio.fail_after(10):
        async with trio.open_nursery() as nursery:
            async with open_endpoint(core, fresh_address()) as endpoint:
                nursery.start_soon(ask, endpoint)
                await core.wait_for(Ask)
            nursery.start_soon(ask, endpoint)
    assert sorted(error.may_have_happened for error in errors) == [False, True]


async def test_slow_subscriber_loses_oldest_events_and_is_notified() -> None:
    core = Toy({Ask: lambda one, _: [*(Emit(Noted(n)) for n in range(10)), Emit(Answered(1))]})
    with trio.fail_after(10):
        async with open_endpoint(core, fresh_address()) as endpoint:
            with endpoint.hub.subscribe(buffer=4) as slow, endpoint.hub.subscribe() as quick:
                await endpoint.execute(Ask)
        assert [str(event) async for _, event in slow] == [
            "EventsLost(count=7)",
            "Noted(number=7)",
            "Noted(number=8)",
            "Noted(number=9)",
            "Answered(operation=1, text='')",
        ]
        assert len([event async for _, event in quick]) == 11


async def test_journal_records_every_input() -> None:
    journal: list[object] = []
    core = echo()
    with trio.fail_after(10):
        async with open_endpoint(
            core, fresh_address(), journal=lambda now, one, _effects: journal.append((now, one))
        ) as endpoint:
            with socket.socket(type=socket.SOCK_DGRAM) as peer:
                peer.sendto(b"hello", tuple(endpoint.address))
            await core.wait_for(DatagramReceived)
    assert journal == list(zip(core.times, core.inputs, strict=True))


class Chore(DeferrableTimer, frozen=True):
    name: str


async def test_deferrable_timers_can_be_replaced_and_cancelled() -> None:
    done = trio.Event()

    def on_start(_, now):
        timers = [SetTimer(Chore(name), now) for name in ("replaced", "cancelled", "kept")]
        return [*timers, CancelTimer(Chore("cancelled")), SetTimer(Chore("replaced"), now + 0.05)]

    def on_fired(fired, _):
        if fired.timer.name == "replaced":
            done.set()
        return []

    core = Toy({Start: on_start, TimerFired: on_fired})
    with trio.fail_after(10):
        async with open_endpoint(core, fresh_address()) as endpoint:
            await done.wait()
            assert endpoint.timer_count == 0
    assert [one.timer.name for one in core.seen(TimerFired)] == ["kept", "replaced"]
