"""A file server receives uploads as a header line and a body of the announced size.

Bug: it takes the result of one `read` for the whole body. Fix: `readexactly`.
"""

import asyncio
from contextlib import closing, suppress

from reproduce.service_bugs.services.common import (
    TIMEOUT,
    RequestError,
    call,
    deadline,
    is_fixed,
    load,
    rounds,
    run,
    save,
    serve,
)

UPLOAD_PORT = 8001
FILE_SIZE = 8000  # Bytes.


async def files() -> None:
    async def receive(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with closing(writer), suppress(OSError, EOFError):
            name, size = (await reader.readuntil()).decode().split()
            read = reader.readexactly if is_fixed() else reader.read
            save(name, (await read(int(size))).decode())
            writer.write(b"ok\n")
            await writer.drain()

    async def download(name: str) -> object:
        return load(name, "")

    async with await asyncio.start_server(receive, "0.0.0.0", UPLOAD_PORT):
        await serve(download)


async def upload(name: str, content: str) -> None:
    async with deadline(TIMEOUT):
        reader, writer = await asyncio.open_connection("files", UPLOAD_PORT)
        with closing(writer):
            writer.write(f"{name} {len(content)}\n{content}".encode())
            await writer.drain()
            await reader.readuntil()


async def client() -> None:
    async for number in rounds():
        name, content = f"file-{number}", str(number).ljust(FILE_SIZE, ".")
        with suppress(RequestError):
            await upload(name, content)
            stored = await call("files", "download", name)
            assert stored == content, f"{name} has {len(stored)} of {len(content)} bytes"


if __name__ == "__main__":
    run(files=files, client=client)
