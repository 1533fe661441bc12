"""Tests cannot contact other machines."""

import socket

import pytest

ELSEWHERE = ("192.0.2.1", 9)  # Reserved for documentation, and never assigned.


def test_datagram_to_remote_host_is_blocked():
    with (
        socket.socket(type=socket.SOCK_DGRAM) as sender,
        pytest.raises(PermissionError, match=r"192\.0\.2\.1, which is not this machine"),
    ):
        sender.sendto(b"", ELSEWHERE)


def test_connection_to_remote_host_is_blocked():
    with socket.socket() as dialler, pytest.raises(PermissionError):
        dialler.connect(ELSEWHERE)
