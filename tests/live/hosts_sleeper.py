"""Init process of a sandbox that reports readiness and waits to be stopped."""

import threading

from swimnomad.live.hosts.isolation import end_with_the_command

if __name__ == "__main__":
    end_with_the_command()
    print("ready", flush=True)
    threading.Event().wait()
