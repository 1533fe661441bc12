"""Scenarios in which slow steps and new nodes overlap with faults. Times are in seconds."""

import json
import re

from hypothesis import strategies as st

NODES = [f"node-{number}" for number in range(1, 6)]
BYSTANDER = NODES[-1]
"""No step acts on it, so it can always send a query and observe the others."""
DELAYS = st.sampled_from([0.03, 0.25, 0.7, 1.5, 4])
LENGTHS = st.sampled_from([0.001, 0.2, 1, 2.6, 6, 12])
LIMITS = st.sampled_from([0.05, 0.6, 1.9, 3.1, 5.3, 9, 17])
TIMES = st.integers(2, 40).map(lambda halves: halves / 2 + 0.01)
STATUSES = st.sampled_from(["alive", "failed", "left"])


@st.composite
def steps(draw):
    free, later, found = list(draw(st.permutations(NODES[:-1])))[:3], [], []
    for number in range(draw(st.integers(2, 5))):
        words = (
            ["leave", "kill", "kill", "pause", "partition", "block", "loss", "rolling"]
            if free
            else []
        )
        word = draw(st.sampled_from([*words, "query", "start", *["undo"] * 2 * bool(later)]))
        name = f"{word}-{number}"
        if word == "undo":
            step = later.pop(0)
        elif word == "query":
            step = {word: {"name": name, "target": BYSTANDER}}
        elif word == "start":
            step = {word: {"target": f"extra-{number}"}}
        else:
            node = free.pop()
            arguments = {"side" if word == "partition" else "target": node}
            step = {word: arguments}
            if word == "loss":
                arguments |= {"rate": 0.9, "transport": "both"}
            if word == "loss" and draw(st.booleans()):
                del arguments["target"]
            if word == "block":
                arguments["direction"] = draw(st.sampled_from(["both", "in"]))
            if word == "rolling":
                arguments["steps"] = [{"pause": {"target": "each", "for": draw(LENGTHS)}}]
            elif word != "leave" and draw(st.integers(0, 2)):
                arguments["for"] = draw(LENGTHS)
            elif word in ("partition", "block", "loss"):
                later.append({"heal": {"step": name}})
            elif word != "leave":
                later.append({"resume" if word == "pause" else "restart": {"target": node}})
        if word in ("leave", "query", "rolling") and draw(st.booleans()):
            step["background"] = True
        found.append(step | {"id": name} | ({"after": draw(DELAYS)} if number else {"at": 1}))
    return found


@st.composite
def checks(draw, steps, has_raft):
    step, node = draw(st.sampled_from(steps)), draw(st.sampled_from(NODES[:-1]))
    word, arguments = next(iter(step.items()))
    if (own := arguments.get("side") or arguments.get("target")) in NODES[:-1]:
        node = draw(st.sampled_from([own, own, node]))
    of, status = {"of": step["id"]}, draw(STATUSES)
    within, at = {"within": draw(LIMITS)} | of, {"at": draw(TIMES)}
    observers = draw(st.sampled_from([{}, {"seen-by": [one for one in NODES if one != node]}]))
    states = [
        {"converged": {}},
        {"agree": {}},
        {"status": {"of": node, "as": [status]}},
        {"health-score": {"max": 0}},
    ]
    counts = [{"flaps": {"max": 0}}, {"false-positives": {"max": 0}}]
    if has_raft:
        states += [{"leader": observers}, {"leader": {"none": True} | observers}, {"peers": {}}]
        counts += [{"leader-changes": {"max": draw(st.integers(0, 1))}}]
    path = draw(st.sampled_from([["failed"], ["left"], ["failed", "alive"]]))
    stories = [
        {"transitions": {"of": node, "as": ["alive", *path]}},
        {"dissemination": {"of": node, "as": status, "max": draw(st.sampled_from([0.0777, 3]))}},
    ]
    always = {"always": True}
    timed = [
        *(check | timing for check in states for timing in (within, at, always, always | of, {})),
        *(check | within for check in states),
        *(check | timing for check in counts for timing in (at, always)),
        *(check | timing for check in stories for timing in (within, at, of)),
    ]
    if word in ("kill", "pause", "partition"):
        timed += [{"detected": {}} | within] * 6
    return draw(st.sampled_from(timed))


@st.composite
def scenarios(draw):
    kinds = [{"raft": True}, {"product": "nomad", "raft": True}, {}, {"product": "consul"}]
    cluster = {"nodes": len(NODES), "start": "ready", **draw(st.sampled_from(kinds))}
    planned = draw(steps())
    expect = draw(st.lists(checks(planned, "raft" in cluster), min_size=8, max_size=8))
    return {"cluster": cluster, "steps": planned, "duration": 45, "expect": expect}


def with_units(document):
    text = json.dumps(document)
    return re.sub(r'("(?:at|after|for|within|duration)": |", "max": )([\d.]+)', r'\1"\2s"', text)
