"""Unmodified servers and clients. The argument names the case."""

import asyncio
import os
import random
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import asynccontextmanager, suppress

from node import await_faults, connect, run, say, wait_for_outcome


def ledger():
    """The client of `examples/shop`, whose ledger runs on the node `server`."""

    def client():
        import httpx

        def charge():
            connect("server", 8000).close()
            with httpx.Client(timeout=60, trust_env=False) as http:
                http.put("http://shop:8000/orders/1").raise_for_status()
                say(http.get("http://server:8000/charges").json())
                return [http.get(f"http://{host}:8000/role").json() for host in ("shop", "server")]

        connect("shop", 8000).close()
        say(charge())
        charge()
        await_faults()
        charge()

    run(client)


def fastapi_threads():
    def server():
        import fastapi
        import uvicorn

        @asynccontextmanager
        async def lifespan(_):
            yield
            say("shutdown hook")

        app, counter = fastapi.FastAPI(lifespan=lifespan), [0]

        @app.post("/increment")
        def increment():
            value = counter[0]
            time.sleep(0.5)
            counter[0] = value + 1
            return counter[0]

        @app.get("/slow")
        async def slow():
            say("request")
            await asyncio.sleep(2)

        uvicorn.run(app, host="0.0.0.0")

    async def requests():
        import httpx

        async with httpx.AsyncClient(base_url="http://server:8000", timeout=60) as http:
            replies = await asyncio.gather(*(http.post("/increment") for _ in range(10)))
            say("updates lost:", max(reply.json() for reply in replies) < 10)
            try:
                await asyncio.wait_for(asyncio.to_thread(time.sleep, 2), 0.1)
            except TimeoutError:
                say("to_thread timed out")
            slow = asyncio.create_task(http.get("/slow"))
            await asyncio.to_thread(wait_for_outcome, "server", "request")
            await asyncio.to_thread(await_faults)
            say((await slow).status_code)

    run(lambda: (connect("server", 8000).close(), asyncio.run(requests())), server)


def flask_with_tls():
    pem = os.environ["PEM"]

    def server():
        import flask

        app = flask.Flask(__name__)

        @app.post("/echo")
        def echo():
            time.sleep(random.random() / 10)
            return flask.request.get_data()

        app.run("0.0.0.0", 8443, ssl_context=(pem, pem))

    def client():
        import requests

        def post(size):
            with requests.Session() as session:
                session.trust_env = False
                reply = session.post("https://server:8443/echo", bytes(size), verify=pem)
            print("reply at", time.time())
            return len(reply.content)

        connect("server", 8443).close()
        with ThreadPoolExecutor(3) as pool:
            say(list(pool.map(post, (1, 1000, 1_000_000))))

    run(client, server)


def redis_lease():
    def server():
        import fakeredis

        fakeredis.TcpFakeServer(("0.0.0.0", 6379)).serve_forever()

    def client():
        import redis

        connect("server", 6379).close()
        database = redis.Redis("server", socket_timeout=60)
        say(database.set("lease", "a", nx=True, ex=600), database.set("lease", "b", nx=True))
        database.pexpire("lease", 200)
        with ThreadPoolExecutor() as pool:
            popped = pool.submit(database.blpop, "jobs", 30)
            time.sleep(0.5)
            database.rpush("jobs", "first")
            say(popped.result(), database.get("lease"))
        print("done at", time.time())

    run(client, server)


def httpx_pool():
    """httpcore 1.0.9 loses a connection of its pool if a cancellation comes at the wrong moment."""

    async def respond(reader, writer):
        with suppress(OSError, EOFError):
            while await reader.readuntil(b"\r\n\r\n"):
                await asyncio.sleep(0.002)
                writer.write(b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n")
        writer.close()

    async def serve():
        await (await asyncio.start_server(respond, "0.0.0.0", 8000)).serve_forever()

    async def exhaust():
        import httpx

        async def impatient():
            for _ in range(30):
                with suppress(TimeoutError, httpx.HTTPError):
                    async with asyncio.timeout(random.uniform(0.001, 0.02)):
                        await http.get("http://server:8000/")

        limits, timeout = httpx.Limits(max_connections=1), httpx.Timeout(60, pool=0.5)
        async with httpx.AsyncClient(limits=limits, timeout=timeout, trust_env=False) as http:
            with suppress(httpx.PoolTimeout):
                while await http.get("http://server:8000/"):
                    await asyncio.gather(*(impatient() for _ in range(10)))
            say("the pool has leaked")

    run(
        lambda: (connect("server", 8000).close(), asyncio.run(exhaust())),
        lambda: asyncio.run(serve()),
    )


globals()[sys.argv[1]]()
