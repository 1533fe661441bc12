"""Unmodified HTTP and WebSocket libraries, for simulated nodes and for real ones.

The node `server` serves with and without TLS. The node `client` sends requests without a timeout,
and reports the server as down while it sees exactly the symptoms of one fault.
"""

import asyncio
import ssl
import sys
import time
from contextlib import asynccontextmanager, suppress
from functools import partial

import aiohttp
import anyio
import httpx
import hypercorn.config
import hypercorn.trio
import uvicorn
import websockets
from aiohttp import web
from starlette.applications import Starlette
from starlette.responses import PlainTextResponse
from starlette.routing import Route

FIRST_PORT = 8000
LONG = 3600
SYMPTOMS = {
    "kill": ("refused", {"broken"}),
    "pause": ("accepted", {"waiting"}),
    "partition": ("silent", {"waiting"}),
}
"""What happens to a new connection, and to the requests on the existing ones."""
CONNECTION_ERRORS = (
    OSError,
    aiohttp.ClientConnectionError,
    aiohttp.ClientPayloadError,
    httpx.TransportError,
    websockets.ConnectionClosedError,
)


def echo_in_thread(request):
    return PlainTextResponse(request.path_params["text"])


def starlette():
    return Starlette(routes=[Route("/{text}", echo_in_thread)])


def server_context(pem):
    if not pem:
        return None
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(pem)
    return context


async def serve_aiohttp(port, pem):
    async def echo(request):
        return web.Response(text=request.match_info["text"])

    app = web.Application()
    app.router.add_get("/{text}", echo)
    runner = web.AppRunner(app, keepalive_timeout=LONG)
    await runner.setup()
    await web.TCPSite(runner, "0.0.0.0", port, ssl_context=server_context(pem)).start()
    await asyncio.Future()


async def serve_uvicorn(port, pem):
    options = {"ssl_certfile": pem, "timeout_keep_alive": LONG, "log_config": None}
    await uvicorn.Server(uvicorn.Config(starlette(), "0.0.0.0", port, **options)).serve()


async def serve_websockets(port, pem):
    async def echo(connection):
        async for message in connection:
            await connection.send(message)

    options = {"ssl": server_context(pem), "ping_timeout": LONG, "open_timeout": LONG}
    async with websockets.serve(echo, "0.0.0.0", port, **options) as server:
        await server.serve_forever()


async def serve_hypercorn(port, pem):
    config = hypercorn.config.Config.from_mapping(
        bind=f"0.0.0.0:{port}", certfile=pem, keyfile=pem, keep_alive_timeout=LONG
    )
    await hypercorn.trio.serve(starlette(), config)


@asynccontextmanager
async def aiohttp_client(address, tls):
    async def request(text):
        async with http.get(f"/{text}", ssl=tls or False) as response:
            return await response.text()

    async with aiohttp.ClientSession(f"{'https' if tls else 'http'}://{address}") as http:
        yield request


@asynccontextmanager
async def httpx_client(address, tls):
    async def request(text):
        return (await http.get(f"{'https' if tls else 'http'}://{address}/{text}")).text

    async with httpx.AsyncClient(verify=tls or False, timeout=None, trust_env=False) as http:
        yield request


@asynccontextmanager
async def websockets_client(address, tls):
    async def request(text):
        await connection.send(text)
        return await connection.recv()

    options = {"ssl": tls, "proxy": None, "ping_timeout": LONG, "open_timeout": LONG}
    async with websockets.connect(f"{'wss' if tls else 'ws'}://{address}", **options) as connection:
        yield request


STACKS = {
    "asyncio": [
        (serve_aiohttp, aiohttp_client),
        (serve_uvicorn, httpx_client),
        (serve_websockets, websockets_client),
    ],
    "trio": [(serve_hypercorn, httpx_client)],
}


class Services:
    def __init__(self, library, fault, pem, server="server"):
        self.symptoms, self.host = SYMPTOMS[fault], server.partition(":")[0]
        stacks = [(*stack, key) for stack in STACKS[library] for key in (None, pem)]
        self.stacks = dict(enumerate(stacks, FIRST_PORT))
        self.replied, self.broken, self.is_up = {}, set(), False

    def members(self, name):
        return ["client", "server"] if self.is_up or name == "server" else []

    async def __call__(self, name):
        async with anyio.create_task_group() as tasks:
            for port, (serve, client, pem) in self.stacks.items():
                run = serve if name == "server" else partial(self.send_requests, client)
                tasks.start_soon(run, port, pem)
            if name == "server":
                print("client is up", flush=True)
            else:
                await self.report()

    async def connect(self, port):
        with anyio.move_on_after(1):
            try:
                async with await anyio.connect_tcp(self.host, port):
                    return "accepted"
            except OSError as error:
                return "refused" if isinstance(error.__cause__, ConnectionRefusedError) else "other"
        return "silent"

    async def send_requests(self, client, port, pem):
        tls = None
        if pem:
            tls = ssl.create_default_context(cafile=pem)
            tls.check_hostname = self.host == "server"  # Real hosts have only addresses.
        while await self.connect(port) != "accepted":  # noqa: ASYNC110
            await anyio.sleep(0.2)
        with suppress(*CONNECTION_ERRORS):
            async with client(f"{self.host}:{port}", tls) as request:
                while True:
                    text = str(time.time())
                    assert await request(text) == text
                    self.replied[port] = time.monotonic()
                    await anyio.sleep(0.2)
        self.broken.add(port)

    def state_of(self, port):
        if port in self.broken:
            return "broken"
        is_recent = port in self.replied and time.monotonic() - self.replied[port] < 1
        return "ok" if is_recent else "waiting"

    async def report(self):
        while True:
            await anyio.sleep(0.5)
            seen = await self.connect(FIRST_PORT), set(map(self.state_of, self.stacks))
            if seen == (self.symptoms if self.is_up else ("accepted", {"ok"})):
                self.is_up = not self.is_up
                print("server is", "up" if self.is_up else "down", self.replied, flush=True)


if __name__ == "__main__":
    node, library, *arguments = sys.argv[1:]
    anyio.run(Services(library, *arguments), node, backend=library)
