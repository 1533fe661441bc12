"""Every warning in a log is either cited in a finding or listed separately."""

import random
import re
import tomllib
from importlib.resources import files

from swimnomad.cli.simulate.diagnose_output import echo_diagnosis
from swimnomad.tools.diagnose.descriptions import without_findings
from swimnomad.tools.diagnose.diagnosis import diagnose

ENTRIES = [
    entry
    for path in sorted(files("swimnomad.products.logs").joinpath("entries").iterdir(), key=str)
    for entry in tomllib.loads(path.read_text(encoding="utf-8")).values()
    if isinstance(entry, dict)
]
ERRORS = [text for entry in ENTRIES if entry.get("error") for text in entry["text"]]
MESSAGES = [text for entry in ENTRIES if not entry.get("error") for text in entry["text"]]
RULED = [
    text
    for entry in ENTRIES
    if entry.get("kind") or entry.get("cause")
    for text in entry["text"][:1]
]


def line(rng, template, second):
    def value(field):
        if "address" in field[1]:
            return f"10.0.0.{rng.randint(1, 3)}:8301"
        names = {"subject": "n", "other": "n", "word": "n"}
        is_error = field[1] == "detail"
        return rng.choice(ERRORS) if is_error else f"{names.get(field[1], '')}{rng.randint(1, 3)}"

    text = re.sub(r"\{(\w*)}", value, template)
    return f"2024-03-01T10:{second // 60:02}:{second % 60:02}.000Z [WARN] memberlist: {text}"


def check(texts):
    diagnosis = diagnose(texts)
    echo_diagnosis(diagnosis, suggests_scenario=True)
    diagnosis.to_json()
    if not diagnosis.findings:
        events = [event for each in diagnosis.clusters for event in each.logs.events]
        listed = sum(group.count for group in diagnosis.unexplained)
        assert listed >= sum(event.count for event in events if event.is_warning), texts
        is_harmless = all(group.is_harmless for group in diagnosis.unexplained)
        assert without_findings(diagnosis).startswith("No evidence") == is_harmless


def test_standalone_message_is_diagnosed_or_listed():
    rng = random.Random(1)
    for template in RULED:
        check({"a.log": "\n".join(line(rng, template, 20 * number) for number in range(3))})


def test_random_combinations_of_messages():
    # The five extra seeds reach rare branches of the rules.
    for seed in (*range(30), 46, 63, 70, 71, 92):
        rng = random.Random(seed)
        templates = rng.sample(RULED, 5) + rng.sample(MESSAGES, 2)
        seconds = sorted(rng.sample(range(120), 12))
        writers = [f"n{number}.log" for number in range(1, rng.randint(2, 4))]
        check({w: "\n".join(line(rng, rng.choice(templates), s) for s in seconds) for w in writers})
