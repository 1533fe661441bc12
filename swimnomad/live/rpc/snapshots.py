"""`Operator.SnapshotSave` and `Operator.SnapshotRestore`: backups of the replicated state.

Both are streaming calls with their own framing. Each has a single reply, which ends the call if it
contains an error:

    save      request →   ← reply, then the bytes of the archive until the callee closes
    restore   request, wrappers with the archive, an error "EOF" →   ← reply

Source: nomad v1.0.4, nomad/operator_endpoint.go, snapshotSave, snapshotRestore.
"""

import base64
import hashlib
from collections.abc import Awaitable, Callable
from contextlib import AbstractAsyncContextManager
from typing import Any, Final

import msgspec
import trio

from swimnomad.errors import MalformedMessage, OperationError
from swimnomad.live.rpc.caller import was_refused
from swimnomad.live.rpc.failures import CONNECTION_LOST, RpcFailed
from swimnomad.live.rpc.service import FileTransfer, Peer, TransferHandler
from swimnomad.live.rpc.streaming import StreamFailure, StreamPayload, WrapperReader, encode_wrapper
from swimnomad.nomad.api.fields import codec_of
from swimnomad.nomad.api.operations import Request
from swimnomad.nomad.api.operators import (
    OperatorSnapshotRestore,
    OperatorSnapshotSave,
    SnapshotRestored,
    SnapshotSaved,
)
from swimnomad.nomad.interfaces.failures import ACL_REFUSALS, RequestFailed
from swimnomad.nomad.state.archive import ARCHIVE_BYTES_MAX
from swimnomad.protocol.wire.objects import ObjectSplitter

SAVE: Final = "Operator.SnapshotSave"
RESTORE: Final = "Operator.SnapshotRestore"
END: Final = "EOF"
"""The pseudo-error that marks the end of the archive."""
PIECE_BYTES: Final = 65_536
_GONE: Final = (trio.BrokenResourceError, trio.ClosedResourceError)

OpenTransfer = Callable[[str, bytes], AbstractAsyncContextManager[FileTransfer]]


# --- client ---------------------------------------------------------------------------------------


async def ask_about_snapshot(
    open_transfer: OpenTransfer, request: OperatorSnapshotSave | OperatorSnapshotRestore
) -> SnapshotSaved | SnapshotRestored:
    """Ask a server to save or restore a snapshot.

    Args:
        open_transfer: Opens a call, given the method name and the encoded request.
        request: The request, which is sent unchanged.

    Raises:
        OperationError: The server returned an error, or the archive was corrupted in transit.
    """
    if isinstance(request, OperatorSnapshotSave):
        return await _save(open_transfer, request)
    return await _restore(open_transfer, request)


async def _save(open_transfer: OpenTransfer, request: OperatorSnapshotSave) -> SnapshotSaved:
    body = codec_of(OperatorSnapshotSave).encode(request)
    async with open_transfer(SAVE, body) as call:
        try:
            reply, data = await _read_reply(call, SnapshotSaved)
            pieces, size, found = [], 0, hashlib.sha256()
            while data:
                pieces.append(data)
                found.update(data)
                size += len(data)
                if size > ARCHIVE_BYTES_MAX:
                    raise RpcFailed(f"the snapshot is larger than {ARCHIVE_BYTES_MAX} bytes")
                data = await call.receive()
        except _GONE:
            raise RpcFailed(CONNECTION_LOST) from None
    if reply.digest != "sha-256=" + base64.b64encode(found.digest()).decode():
        raise RpcFailed("the snapshot was corrupted in transit: its checksum does not match")
    archive = await trio.to_thread.run_sync(b"".join, pieces)
    return msgspec.structs.replace(reply, archive=archive)


async def _restore(
    open_transfer: OpenTransfer, request: OperatorSnapshotRestore
) -> SnapshotRestored:
    body = codec_of(OperatorSnapshotRestore).encode(request)
    async with open_transfer(RESTORE, body) as call:
        answer: SnapshotRestored | Exception = RpcFailed(CONNECTION_LOST, may_have_happened=True)
        async with trio.open_nursery() as nursery:
            nursery.start_soon(_send_archive, call, request.archive)
            # The server may reject the call before the upload ends, which breaks the upload.
            try:
                answer, _ = await _read_reply(call, SnapshotRestored)
            except OperationError as error:  # raise it outside, to avoid an ExceptionGroup
                answer = error
            except _GONE:
                pass
            nursery.cancel_scope.cancel()
    if isinstance(answer, Exception):
        raise answer
    return answer


async def _send_archive(call: FileTransfer, archive: bytes) -> None:
    try:
        for start in range(0, len(archive), PIECE_BYTES):
            await call.send(encode_wrapper(StreamPayload(archive[start : start + PIECE_BYTES])))
        await call.send(encode_wrapper(StreamFailure(None, END)))
    except _GONE:
        pass  # the task that reads the reply reports the error


async def _read_reply[SnapshotReply: SnapshotRestored](
    call: FileTransfer, kind: type[SnapshotReply]
) -> tuple[SnapshotReply, bytes]:
    """Read the reply and return it with the first bytes that follow it.

    Raises:
        OperationError: The reply is an error or is malformed.
    """
    objects = ObjectSplitter()
    try:
        while True:
            data = await call.receive()
            if not data:
                raise RpcFailed(CONNECTION_LOST, may_have_happened=True)
            if found := objects.receive_first(data):
                reply = codec_of(kind).decode_untrusted(found[0])
                break
    except MalformedMessage as error:
        raise RpcFailed(f"rpc error: invalid response: {error}", may_have_happened=True) from None
    if reply.error:
        status = reply.code if 400 <= reply.code < 600 else 500
        happened = status >= 500 and not was_refused(reply.error)
        raise RequestFailed(reply.error, status=status, may_have_happened=happened)
    return reply, found[1] or await call.receive()


# --- server ---------------------------------------------------------------------------------------


class SnapshotMethods:
    """An agent's handlers for saving and restoring snapshots."""

    def __init__(self, ask: Callable[[Request[Any]], Awaitable[Any]]) -> None:
        self._ask = ask

    def handler(self, method: str) -> TransferHandler | None:
        """Return the handler for a snapshot method, or None for any other method."""
        return {SAVE: self._save, RESTORE: self._restore}.get(method)

    async def _save(self, request: bytes, call: FileTransfer, peer: Peer) -> None:
        try:
            asked = codec_of(OperatorSnapshotSave).decode_untrusted(request)
            saved = await self._ask(asked)
        except (MalformedMessage, OperationError) as error:
            saved = _refusal(SnapshotSaved, error)
        await call.send(codec_of(SnapshotSaved).encode(saved))
        if saved.archive:
            await call.send(saved.archive)

    async def _restore(self, request: bytes, call: FileTransfer, peer: Peer) -> None:
        try:
            asked = codec_of(OperatorSnapshotRestore).decode_untrusted(request)
            archive = await _receive_archive(call)
            reply = await self._ask(msgspec.structs.replace(asked, archive=archive))
        except (MalformedMessage, OperationError) as error:
            reply = _refusal(SnapshotRestored, error)
        await call.send(codec_of(SnapshotRestored).encode(reply))


async def _receive_archive(call: FileTransfer) -> bytes:
    """Receive an archive, concatenating payloads up to the end marker.

    Raises:
        RequestFailed: The archive is truncated or too large.
        MalformedMessage: A wrapper is invalid.
    """
    reader, size = WrapperReader(), 0
    pieces: list[bytes] = []
    while data := await call.receive():
        for wrapper in reader.receive(data):
            if isinstance(wrapper, StreamPayload):
                pieces.append(wrapper.data or b"")
                size += len(pieces[-1])
            elif wrapper.message == END:
                return await trio.to_thread.run_sync(b"".join, pieces)
            else:
                raise RequestFailed(f"failed to read stream: {wrapper.message}", status=400)
        if size > ARCHIVE_BYTES_MAX:
            text = f"a snapshot must not exceed {ARCHIVE_BYTES_MAX} bytes"
            raise RequestFailed(text, status=413)
    raise RequestFailed("failed to read stream: unexpected EOF", status=400)


def _refusal[SnapshotReply: SnapshotRestored](
    kind: type[SnapshotReply], error: Exception
) -> SnapshotReply:
    """Build an error reply from an exception."""
    text = str(error)
    status = error.status if isinstance(error, RequestFailed) else 500
    for refusal in ACL_REFUSALS:
        if text.endswith(refusal):
            text, status = refusal, 403
    return kind(code=status, error=text or "unknown error")
