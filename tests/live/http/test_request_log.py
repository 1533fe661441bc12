"""Request logging: as in Nomad, a failed request logs both failure and completion."""

import logging
from typing import Any

import pytest

from tests.live.http.http_support import alone, server


def logged(caplog: pytest.LogCaptureFixture) -> list[tuple[str, dict[str, Any]]]:
    """Return the messages and values of request log lines, without durations."""
    found = []
    for record in caplog.records:
        if record.name == "swimnomad.http":
            pairs = dict(getattr(record, "pairs", {}))
            pairs.pop("duration", None)
            found.append((record.getMessage(), pairs))
    return found


async def test_wrong_method_is_logged_as_failure(caplog: pytest.LogCaptureFixture) -> None:
    caplog.set_level(logging.DEBUG, "swimnomad.http")
    one = alone(server(1))
    assert (await one.send("DELETE", "/v1/agent/members?stale")).status == 405
    about = {"method": "DELETE", "path": "/v1/agent/members?stale"}
    assert logged(caplog) == [
        ("request failed", about | {"error": "Invalid method", "code": 405}),
        ("request complete", about),
    ]
