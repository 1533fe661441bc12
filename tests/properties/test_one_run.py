"""A scenario with background steps has the same events from a file, a script and the lab."""

import json

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from swimnomad import Simulation
from swimnomad.scenario.files.loader import load_text
from swimnomad.scripting.arguments import python_name
from swimnomad.scripting.events import event_records
from swimnomad.tools.batch.many import Job, run_jobs
from swimnomad.tools.engines import open_engine
from swimnomad.tools.lab.sim_stage import SimStage
from swimnomad.tools.report.reader import read_record
from swimnomad.tools.report.recorder import Recorder

SECONDS = 60
DELAYS = st.sampled_from(["0s", "250ms", "500ms", "1s", "3s"])


@st.composite
def steps(draw):
    """Return overlapping steps, each on its own node, and then a restart of each step's nodes."""
    first, last = [], []
    for number in range(1, draw(st.integers(2, 4)) + 1):
        node, name = f"node-{number}", f"first-{number}"
        pause = [{"pause": "each"}, {"after": "2s", "resume": "each"}]
        loss = [{"loss": {"target": node, "rate": "30%", "for": "1s"}}]
        slow = [
            ("leave", {"target": node}),
            ("rolling", {"target": node, "steps": pause}),
            ("repeat", {"times": 2, "every": "1500ms", "steps": loss}),
        ]
        timed = [(word, {"target": node, "for": "2s"}) for word in ("kill", "pause")]
        step = draw(st.sampled_from(slow if number == 1 else slow + timed))
        background = number == 1 or (step in slow and draw(st.booleans()))
        first.append((*step, {"id": name, "after": draw(DELAYS), "background": background}))
        delay = "4s" if number == 1 else draw(DELAYS)
        last.append(("restart", {"target": f"of {name}"}, {"id": f"last-{number}", "after": delay}))
    return first + last


@pytest.fixture(scope="module")
def engines():
    with open_engine(1) as serial, open_engine(2) as parallel:
        yield serial, parallel


@pytest.mark.slow
@settings(max_examples=settings().max_examples // 4, deadline=None)
@given(steps=steps(), seed=st.integers(1, 1000))
def test_file_script_and_lab_have_the_same_events(engines, tmp_path_factory, steps, seed):
    sim = Simulation(6, start="converged", seed=seed)
    for word, arguments, options in steps:
        getattr(sim, word)(**{python_name(key): one for key, one in arguments.items()}, **options)
    sim.run(until=SECONDS)
    restarted = [one["node"] for one in sim.events("step") if one["status"] == "restart"]
    assert restarted == [f"node-{number + 1}" for number in range(len(steps) // 2)]

    document = {
        "cluster": {"nodes": 6, "start": "converged"},
        "duration": f"{SECONDS}s",
        "exact-timing": True,
        "steps": [{word: arguments, **options} for word, arguments, options in steps],
    }
    scenario = load_text(json.dumps(document))
    for engine in engines:
        record = tmp_path_factory.mktemp("run") / "record.jsonl"
        list(run_jobs(engine, [Job(scenario, seed, record_path=record, recorder=Recorder)]))
        assert event_records(read_record(record).lines) == sim.events()

    stage = SimStage(scenario, seed)
    stage.advance(SECONDS)
    in_lab = event_records(stage.lines)
    stage.close()
    assert in_lab == sim.events()
