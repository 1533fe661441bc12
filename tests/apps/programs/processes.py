"""Files, locks, threads, signals and clocks. The argument names the case."""

import atexit
import fcntl
import os
import signal
import socket
import sqlite3
import sys
import threading
import time
from pathlib import Path

from node import await_faults, idle, outcome_of, run, say, wait_for_outcome

DATA = Path(sys.argv[2])


def locks():
    def server():
        lock = (DATA / "lock").open("w")
        database = sqlite3.connect(DATA / "db", timeout=0)
        database.execute("create table if not exists rows (value)")
        database.execute("insert into rows values (1)")  # It is never committed.
        (rows,) = database.execute("select count(*) from rows").fetchone()
        say(outcome_of(fcntl.flock, lock, fcntl.LOCK_EX | fcntl.LOCK_NB), rows)
        try:
            idle()
        finally:
            say("a kill runs no clean-up code")

    def client():
        wait_for_outcome("server", "1")
        await_faults()
        wait_for_outcome("server", "1\nNone 1")

    run(client, server)


def busy_database():
    def write(value):
        with sqlite3.connect(DATA / "db", timeout=30) as database:
            database.execute("insert into rows values (?)", [value])
            time.sleep(0.2)

    def client():
        database = sqlite3.connect(DATA / "db")
        database.execute("create table rows (value)")
        threads = [threading.Thread(target=write, args=[value]) for value in range(3)]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
        say(sorted(database.execute("select value from rows")))

    run(client)


def orderly_exit():
    def server():
        stopping = threading.Event()
        unclosed = (Path(sys.argv[3]) / "marker").open("w")
        unclosed.write("flushed at exit\n")
        globals()["kept"] = unclosed
        threading.Thread(target=lambda: (stopping.wait(), time.sleep(0.2), say("thread"))).start()
        atexit.register(say, "atexit")
        signal.signal(signal.SIGTERM, lambda *_: (say("handler"), stopping.set(), sys.exit()))
        say("ready")

    def client():
        wait_for_outcome("server", "ready")
        await_faults()

    run(client, server)


def identity():
    def server():
        (Path(sys.argv[3]) / "pid").write_text(str(os.getpid()))
        say(socket.gethostname(), os.uname().nodename)

    def client():
        wait_for_outcome("server", "\n")
        pid = Path(sys.argv[3]) / "pid"
        say(socket.gethostname(), pid.read_text() != str(os.getpid()))
        pid.unlink()
        time.sleep(1)
        (now,) = sqlite3.connect(":memory:").execute("select strftime('%s', 'now')").fetchone()
        say(abs(int(now) - time.time()) < 60)

    run(client, server)


globals()[sys.argv[1]]()
