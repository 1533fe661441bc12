"""CPU time per message of `replay --packets`, for a capture and for a journal.

    python -m bench captures                 # about three minutes
    python -m bench captures --megabytes 10

A simulated run writes the journal. For Consul, it also writes the capture, and sends far more
distinct packets than the decoder caches. For dskit, the capture is a real one, because the TCP
connection of each packet has about ten frames that the simulator omits. A capture is repeated at
later times until it has the requested size.
"""

import argparse
import math
import subprocess
import tempfile
from pathlib import Path

from dpkt import pcap

from bench.speed import ROOT, python_in
from bench.storms import cost_of
from swimnomad.base.texts import decompressed
from swimnomad.tools.captures.files import CaptureFile, Frame

SECONDS = 300
STEPS = "[{at: 5s, churn: {target: '*', every: 5s, down: 20s, for: 4m}}]"
POOLS = {"Consul": "product: consul, nodes: 100", "dskit": "product: dskit, nodes: 12"}
REAL = {"dskit": ROOT / "tests" / "tools" / "captures" / "inputs" / "dskit.pcap.gz"}
SWIMNOMAD = [*python_in(ROOT), "-m", "swimnomad"]


def write_repeated(source: Path, target: Path, megabytes: float) -> None:
    """Write a capture's frames as pcap, as often as it takes to reach a size."""
    with source.open("rb") as file, decompressed(file) as plain:
        frames = [frame for frame in CaptureFile(plain) if isinstance(frame, Frame)]
    with target.open("wb") as output:
        writer = pcap.Writer(output, snaplen=65_535, linktype=frames[0].link_type)
        for repeat in range(math.ceil(megabytes * 1e6 / sum(len(one.data) for one in frames))):
            writer.writepkts((1 + 2 * SECONDS * repeat + one.time, one.data) for one in frames)


def print_cost(label: str, path: Path) -> float:
    """Trace a file, print what that costs, and return the CPU time per message."""
    trace = path.with_name("trace.jsonl")
    cost = cost_of([*SWIMNOMAD, "replay", path, "--packet-json", trace])
    with trace.open("rb") as lines:
        messages = sum(1 for _ in lines)
    trace.unlink()
    each, size = cost.seconds / messages, path.stat().st_size / 1e6
    print(f"{label:18}{size:6.0f} MB {messages:11,} messages {cost} {each * 1e6:7.1f} µs each")
    return each


def main() -> None:
    """Print two lines and their ratio for each pool."""
    parser = argparse.ArgumentParser(prog="python -m bench captures")
    parser.add_argument("--megabytes", type=float, default=100, help="Size of the capture.")
    megabytes = parser.parse_args().megabytes
    for name, cluster in POOLS.items():
        with tempfile.TemporaryDirectory() as directory:
            file, journal, exported, capture = (
                Path(directory, one) for one in ("run.yaml", "journal", "run.pcapng", "big.pcap")
            )
            text = f"cluster: {{{cluster}, start: converged}}\nsteps: {STEPS}\nduration: {SECONDS}s"
            file.write_text(text)
            words = ["run", str(file), "--journal", str(journal), "--pcap", str(exported)]
            subprocess.run([*SWIMNOMAD, *words], stdout=subprocess.DEVNULL, check=True)
            own = print_cost(f"{name}, journal", journal)
            write_repeated(REAL.get(name, exported), capture, megabytes)
            ratio = print_cost(f"{name}, capture", capture) / own
            print(f"  the capture takes {ratio:.3g} times as long per message", flush=True)


if __name__ == "__main__":
    main()
