"""Signal handling for commands that must stop child processes before they exit."""

from __future__ import annotations

import signal

import pytest

from swimnomad.cli.common.interrupts import endings_as_interrupts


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
