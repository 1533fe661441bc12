"""Write the images of reports in the README and the manual.

They are parts of real reports, drawn by Chromium without a window.

    python scripts/report_images.py                 # all of them
    python scripts/report_images.py leader-frozen   # those of one scenario

The runs are simulated, so the same program draws the same pictures.
"""

import argparse
import base64
import subprocess
import sys
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from tempfile import TemporaryDirectory

import trio  # noqa: TID251 - trio controls the browser

from tests.interop.browser import Tab, open_tab

FOLDER = Path(__file__).resolve().parent.parent / "docs" / "images"
LIMIT = 120.0
"""Seconds for the pictures of one report."""
FLAGS = ("--window-size=1000,900", "--hide-scrollbars", "--blink-settings=preferredColorScheme=1")
MARGIN = 8


@dataclass(frozen=True)
class Report:
    """A report and the pictures of it.

    Attributes:
        parts: End of the picture's name, and the part of the page.
        page: The file to open.
        options: More words for the command.
        moment: Where the slider shall stand, in seconds; None: where the page puts it.
        command: Of `swimnomad`.
        scenario: The scenario, if the report has another name.
    """

    parts: Mapping[str, str]
    page: str = "report.html"
    options: Sequence[str] = ()
    moment: float | None = None
    command: str = "run"
    scenario: str = ""


MEASURES = {
    "detection": "#detection_p99_s",
    "flaps": "#healthy_flaps",
    "tradeoff": ".tradeoff",
}
SWEEP = (
    *("--set", "cluster.overrides.probe_interval=1s,3s"),
    *("--set", "cluster.overrides.suspicion_mult=1,2,4"),
)
OWN_RULE = (
    "--allow-commands",
    *("--set", "cluster.overrides.lifeguard=false,true"),
    *("--set", "cluster.policy=memberlist,heard-recently"),
)


def _experiment(scenario: str, part: str, selector: str, setting: str) -> Report:
    options = ("--seeds", "1..10", "--set", setting)
    return Report({part: selector}, "index.html", options, command="sweep", scenario=scenario)


REPORTS: Mapping[str, Report] = {
    "leader-frozen": Report({"timeline": "#timeline", "calls": "#calls", "messages": "#messages"}),
    "partition-heal": Report(
        {"timeline": "#timeline", "faults": "#faults", "sees": "#sees .frame"}, moment=60.0
    ),
    "gc-pause": Report({"timeline": "#timeline"}),
    "replace-fleet": Report(
        {"charts": "#charts .charts"},
        options=("--on", "model", "--set", "steps[0].rolling.batch=50"),
    ),
    "kill-one": Report({"overview": "main"}, "index.html", ("--seeds", "1..100")),
    "own-rule": Report(
        {"flaps": "#healthy_marked_failed", "detection": "#detection_p99_s"},
        "index.html",
        OWN_RULE,
        command="sweep",
        scenario="examples/extend/slow_members.yaml",
    ),
    "crash-during-loss": Report(MEASURES, "index.html", SWEEP, command="sweep"),
    "size": _experiment("kill-one", "detection", "#detection_p99_s", "cluster.nodes=10,30,100,300"),
    "fan-out": _experiment(
        "events-through-loss", "spread", "#event_spread", "cluster.overrides.gossip_nodes=1,2,4"
    ),
    "loss": _experiment(
        "crash-during-loss",
        "false-positives",
        "#false_positives_per_node_hour",
        "network.loss=0,20%,40%,60%",
    ),
}
"""By the name of the scenario."""

PLACE = """(() => {
  const parts = [...document.querySelectorAll("%s")];
  const { x, y, width } = parts[0].getBoundingClientRect();
  const height = parts.at(-1).getBoundingClientRect().bottom - y;
  return { x: x + scrollX, y: y + scrollY, width, height };
})()"""
MOVE = """(() => {
  const slider = document.querySelector("#moment");
  slider.value = %s;
  slider.dispatchEvent(new Event("input"));
})()"""


def main() -> None:
    """Draw what was asked for."""
    parser = argparse.ArgumentParser(description=(__doc__ or "").partition("\n")[0])
    parser.add_argument("names", nargs="*", metavar="SCENARIO", help=", ".join(REPORTS))
    FOLDER.mkdir(exist_ok=True)
    for name in parser.parse_args().names or REPORTS:
        report = REPORTS[name]
        # Chromium's child processes may still write to its profile after it has been killed.
        with TemporaryDirectory(ignore_cleanup_errors=True) as directory:
            command = [
                sys.executable,
                "-m",
                "swimnomad",
                report.command,
                report.scenario or name,
                "--report",
                directory,
            ]
            command += report.options
            done = subprocess.run(command, check=False, stdout=subprocess.DEVNULL)
            # A run or a sweep whose checks fail exits with 1, but still writes its report.
            has_report = (Path(directory) / report.page).exists()
            if not (done.returncode == 1 and has_report):
                done.check_returncode()
            trio.run(_draw, name, report, Path(directory))


async def _draw(name: str, report: Report, directory: Path) -> None:
    page = (directory / report.page).as_uri()
    with trio.fail_after(LIMIT):
        async with open_tab(page, directory / "browser", *FLAGS) as tab:
            if report.page == "report.html" and "model" not in report.options:
                await tab.until("document.body.dataset.state === 'drawn'")
            if report.moment is not None:
                await tab.evaluate(MOVE % report.moment)
            for part, selector in report.parts.items():
                target = FOLDER / f"{name}-{part}.png"
                target.write_bytes(await take_picture(tab, selector))
                print(f"{target.name}: {target.stat().st_size} bytes")


async def take_picture(tab: Tab, selector: str) -> bytes:
    """A part of the page, whether it is in sight or not."""
    place = await tab.evaluate(PLACE % selector)
    clip = {
        "x": max(place["x"] - MARGIN, 0),
        "y": max(place["y"] - MARGIN, 0),
        "width": place["width"] + 2 * MARGIN,
        "height": place["height"] + 2 * MARGIN,
        "scale": 1,
    }
    found = await tab.call(
        "Page.captureScreenshot", format="png", clip=clip, captureBeyondViewport=True
    )
    return base64.b64decode(found["data"])


if __name__ == "__main__":
    main()
