"""Signal handling for commands that must stop child processes before they exit."""

import signal

import pytest
import trio

from swimnomad.cli.common.interrupts import endings_as_interrupts
from swimnomad.clusters.cluster import RunningCluster
from tests.clusters.test_places import ReadOnlyPlace


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM, signal.SIGHUP])
def test_background_job_can_be_interrupted(number: signal.Signals) -> None:
    """Shells start background jobs with SIGINT ignored."""
    before = signal.signal(signal.SIGINT, signal.SIG_IGN)
    try:
        with pytest.raises(KeyboardInterrupt), endings_as_interrupts():
            signal.raise_signal(number)
        assert signal.getsignal(signal.SIGINT) is signal.SIG_IGN
    finally:
        signal.signal(signal.SIGINT, before)


def test_sigterm_inside_the_event_loop_is_a_keyboard_interrupt() -> None:
    async def work() -> None:
        trio.lowlevel.current_trio_token().run_sync_soon(signal.raise_signal, signal.SIGTERM)
        await trio.sleep_forever()

    cluster = RunningCluster(ReadOnlyPlace("the test cluster", "test", []))
    with pytest.raises(KeyboardInterrupt), endings_as_interrupts():
        cluster.run(work)
