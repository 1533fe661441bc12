"""The program of a helper container. It makes socket calls and runs `nft` until its input ends.

Its source is passed on the command line, so that it needs nothing but a Python interpreter. Each
message is a value in `marshal` format, after four bytes of length.
"""

import marshal
import os
import socket
import subprocess
import sys
import threading
from contextlib import suppress
from typing import IO, Any

_MARSHAL_VERSION = 4


def write_message(stream: IO[bytes], message: tuple[Any, ...]) -> None:
    data = marshal.dumps(message, _MARSHAL_VERSION)
    stream.write(len(data).to_bytes(4, "big") + data)
    stream.flush()


def read_message(stream: IO[bytes]) -> Any:  # noqa: ANN401 - a tuple, or None at the end
    size = int.from_bytes(stream.read(4), "big")
    data = stream.read(size)
    return marshal.loads(data) if size and len(data) == size else None


def main() -> None:
    sockets: dict[int, socket.socket] = {}
    writing = threading.Lock()

    def run(call: int, sock: Any, method: str, arguments: tuple[Any, ...]) -> None:  # noqa: ANN401
        error = 0
        result: object = None
        try:
            if method == "nft":
                done = subprocess.run(["nft", "-f", "-"], input=arguments[0], capture_output=True)
                result = done.returncode, done.stderr
            elif method == "accept":
                sockets[call], result = sock.accept()[0], call
            elif method != "ready":
                result = getattr(sock, method)(*arguments)
                result = sock.getsockname() if method in ("bind", "connect") else result
        except OSError as failure:
            error = failure.errno or 1
        with writing:
            write_message(sys.stdout.buffer, (call, error, result))

    while message := read_message(sys.stdin.buffer):
        call, number, method, arguments = message
        if method == "open":
            kind = socket.SOCK_DGRAM if arguments[0] else socket.SOCK_STREAM
            sockets[number] = socket.socket(socket.AF_INET, kind)
        elif method == "close":
            with sockets.pop(number) as sock, suppress(OSError):
                sock.shutdown(socket.SHUT_RDWR)  # This wakes the threads that wait for it.
        elif method == "listen":
            sockets[number].listen()
        else:
            work = call, sockets.get(number), method, arguments
            threading.Thread(target=run, args=work, daemon=True).start()
    os._exit(0)


if __name__ == "__main__":
    main()
