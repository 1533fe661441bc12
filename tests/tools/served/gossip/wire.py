"""A minimal outside peer, which speaks memberlist's wire format."""

import base64
import os
import socket
from functools import partial

from swimnomad.base.names import ip_of_host
from swimnomad.protocol.wire.frames import StreamCodec, StreamSettings
from swimnomad.protocol.wire.keyring import Keyring
from swimnomad.protocol.wire.messages import NodeRecord, NodeState, PushPull
from swimnomad.protocol.wire.tags import encode_tags

KEY = base64.b64encode(bytes(range(16))).decode()
SERF_VERSIONS = bytes((1, 5, 2, 2, 5, 4))


def record(name, host, **tags):
    """Return the push/pull record of a live Serf member."""
    meta = encode_tags(tags)
    return NodeRecord(name, 1, ip_of_host(host), 7946, meta, SERF_VERSIONS, NodeState.ALIVE)


def stream_codec(key=""):
    keys = [base64.b64decode(key)] if key else []
    keyring = Keyring(keys, next(iter(keys), None))
    return StreamCodec(StreamSettings(), keyring, partial(os.urandom, 12))


def read_message(connection, reader):
    while data := connection.recv(65_536):
        if message := reader.feed(data):
            return message
    raise ConnectionError("closed without a message")


def push_pull(address, *records, key="", timeout=30):
    """Join with these records, or without any only read the pool. Return the reply."""
    codec = stream_codec(key)
    with socket.create_connection(address, timeout) as connection:
        connection.sendall(codec.pack(PushPull(bool(records), records), dialer=True))
        return read_message(connection, codec.reader(dialer=True))
