"""An agent's console output in Nomad's format: the banner, then the log."""

import time
from contextlib import suppress
from typing import TextIO

from swimnomad.base.names import Address
from swimnomad.base.version import __version__
from swimnomad.live.logs.log import Level, LogLine, json_form, text_form
from swimnomad.live.runtime.stdout_writer import StdoutWriter
from swimnomad.nomad.config.agent import AgentConfig

_HELD_BACK_MAX = 4096


class Console:
    """Standard output and error of an agent.

    Log lines are buffered until the agent has started. With `as_json` there is no banner and every
    line is a JSON object.

    Attributes:
        out: The standard output writer; the caller must run its `serve` method.
    """

    def __init__(self, out: TextIO, errors: TextIO, *, as_json: bool = False) -> None:
        self.out = StdoutWriter(out, self._loss)
        self._errors = errors
        self._as_json = as_json
        self._held_back: list[LogLine] | None = None if as_json else []

    def log(self, line: LogLine) -> None:
        """Print a log line, or buffer it during startup. This is a sink for `AgentLog`."""
        if self._held_back is None:
            self.out.write(self._form(line))
        elif len(self._held_back) < _HELD_BACK_MAX:
            self._held_back.append(line)

    def _form(self, line: LogLine) -> str:
        return f"{json_form(line)}\n" if self._as_json else f"    {text_form(line)}\n"

    def _loss(self, count: int) -> str:
        text = "dropped log lines because standard output was blocked"
        return self._form(LogLine(time.time(), Level.WARN, "agent", text, {"count": count}))

    def say(self, text: str) -> None:
        """Print a `==>` status line, except in JSON mode."""
        if not self._as_json:
            self.out.write(f"==> {text}\n")

    def complain(self, text: str) -> None:
        """Print an error to standard error, even in JSON mode."""
        self.release()
        with suppress(OSError, ValueError):  # standard error is closed
            self._errors.write(f"==> {text}\n")
            self._errors.flush()

    def announce_start(self, config: AgentConfig) -> None:
        """Print the loaded configuration files and the startup message."""
        for path in config.files:
            self.say(f"Loaded configuration from {path}")
        if not config.files:
            self.say("No configuration files loaded")
        self.say("Starting Nomad agent...")

    def announce_started(self, config: AgentConfig, http: Address | None) -> None:
        """Print the configuration summary, then the buffered log lines."""
        if not self._as_json:
            self.say("Nomad agent configuration:")
            self.out.write(f"\n{configuration_block(config, http)}\n\n")
            self.say("Nomad agent started! Log data will stream in below:")
            self.out.write("\n")
        self.release()

    def release(self) -> None:
        """Print the buffered log lines and stop buffering."""
        held_back, self._held_back = self._held_back or [], None
        for line in held_back:
            self.log(line)


def configuration_block(config: AgentConfig, http: Address | None) -> str:
    """Format Nomad's configuration summary, with the labels right-aligned."""
    server = config.server.enabled
    advertise = {"HTTP": config.advertised("http"), "RPC": config.advertised("rpc")}
    bind = {"HTTP": http or config.bind("http"), "RPC": config.bind("rpc")}
    if server:
        advertise["Serf"] = config.advertised("serf")
        bind["Serf"] = config.bind("serf")
        if serf_rpc := config.gossip.serf_rpc_address:
            bind["Serf RPC"] = serf_rpc
    rows = {
        "Advertise Addrs": _joined(advertise),
        "Bind Addrs": _joined(bind),
        "Client": str(config.client.enabled).lower(),
        "Gossip Profile": config.gossip.profile,
        "Log Level": config.log_level.upper(),
        "Region": f"{config.region} (DC: {config.datacenter})",
        "Server": str(server).lower(),
        "Version": f"1.0.4 (swimnomad {__version__})",
    }
    return "\n".join(f"{label:>22}: {value}" for label, value in rows.items())


def _joined(addresses: dict[str, Address]) -> str:
    return "; ".join(f"{service}: {address}" for service, address in addresses.items())
