"""Validation of the Serf configuration."""

import msgspec
import pytest

from swimnomad.errors import UsageError
from swimnomad.protocol.serf.config import NOT_NEGATIVE, POSITIVE, SerfConfig
from swimnomad.protocol.swim.config import SwimConfig


def config(name: str = "a", /, **settings: object) -> SerfConfig:
    return msgspec.structs.replace(SerfConfig(SwimConfig(name=name)), **settings)


@pytest.mark.parametrize("version", [2, 3, 4, 5])
def test_protocol_versions_2_to_5_are_accepted(version: int) -> None:
    """serf-1: accepts Serf protocol versions 2-5 at start."""
    config(protocol_version=version).validate()


@pytest.mark.parametrize("version", [-1, 0, 1, 6])
def test_other_protocol_versions_are_rejected(version: int) -> None:
    """serf-1: rejects protocol version 6."""
    with pytest.raises(UsageError, match=f"version {version} is not supported: .* 2 to 5"):
        config(protocol_version=version).validate()


@pytest.mark.parametrize("field", NOT_NEGATIVE)
def test_negative_limits_and_durations_are_rejected(field: str) -> None:
    with pytest.raises(UsageError, match=field):
        config(**{field: -1}).validate()


def test_nan_duration_is_rejected() -> None:
    with pytest.raises(UsageError, match="flap_timeout"):
        config(flap_timeout=float("nan")).validate()


@pytest.mark.parametrize("field", POSITIVE)
def test_buffer_sizes_must_be_positive(field: str) -> None:
    with pytest.raises(UsageError, match=field):
        config(**{field: 0}).validate()
    config(**{field: 1}).validate()


def test_user_event_size_limit_has_a_maximum() -> None:
    config(user_event_bytes_max=9216).validate()
    with pytest.raises(UsageError, match="user_event_bytes_max must be at most 9216"):
        config(user_event_bytes_max=9217).validate()


@pytest.mark.parametrize("name", ["space here", "under_score", "ümlaut", "x" * 129])
def test_invalid_node_names_are_rejected_when_validation_is_enabled(name: str) -> None:
    """serf-35: validation rejects node names with invalid characters or longer than 128."""
    config(name).validate()
    with pytest.raises(UsageError, match="node name"):
        config(name, validate_node_names=True).validate()


def test_valid_node_names_are_accepted() -> None:
    config("Srv-1.global", validate_node_names=True).validate()
    config("x" * 128, validate_node_names=True).validate()


def test_invalid_unicode_node_name_is_rejected() -> None:
    with pytest.raises(UsageError, match="not valid Unicode"):
        config("\ud800").validate()


def test_oversized_tags_and_invalid_gossip_settings_are_rejected() -> None:
    with pytest.raises(UsageError, match="tags"):
        config(tags={"a": "x" * 600}).validate()
    with pytest.raises(UsageError, match="probe_timeout"):
        config(swim=SwimConfig(name="a", probe_timeout=-1.0)).validate()
