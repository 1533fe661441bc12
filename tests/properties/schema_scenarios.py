"""Random scenario files, generated from the JSON Schema so that new keys are included at once.

Each seed has a focus: one of the declared keys or choices, which take turns. The generator first
searches for a small valid file that contains the focus, so that keys with rare preconditions appear
too. The file then grows one key, step or check at a time, and keeps each that is valid.
"""

import asyncio
import json
import random
import re
from itertools import islice

import swimnomad
from swimnomad.errors import ConfigError
from swimnomad.scenario import steps
from swimnomad.scenario.expect import CHECKS
from swimnomad.scenario.files.loader import load_text
from tests.properties.schema_keys import SCHEMA, declared, subkeys, used
from tests.properties.schema_values import NAMES, Sampler

ATTEMPTS = 4
"""The number of values that are tried for a key, a step or a check."""
FOCUS_ROUNDS, FOCUS_ATTEMPTS = 8, 6
"""The number of clusters in which the focus is tried, and of attempts in each."""
UNUSUAL = 0.06
"""The probability that a quantity comes from its whole range, and not from a cheap part of it."""
LARGE = 0.06
"""The fraction of scenarios that have about 30 nodes."""
FOCUSES = sorted(declared(SCHEMA, ""))
TOP = subkeys(SCHEMA, "")
CLUSTER, NETWORK = (subkeys(TOP[name][0]["anyOf"][0], name) for name in ("cluster", "network"))
SETTINGS = subkeys(SCHEMA["$defs"]["settings"], "settings")
STEP, CHECK = (SCHEMA["$defs"][name]["anyOf"][0] for name in ("step", "expectation"))
STEPS = {word: kind for word, kind in steps.STEPS.items() if word in subkeys(STEP, "step")}
FREQUENT_KEYS = {"app": 0.05, "product": 0.7, "raft": 0.25, "zones": 0.25, "start": 0.8}
"""The keys of `cluster` on which many other features depend, and the probability of trying each."""


async def chatty_app(name):
    async with swimnomad.join(["node-1", "a-1"], wait=False) as member:
        while True:
            await asyncio.sleep(2)
            await member.broadcast(member.owners(name)[0].name)


class Draft:
    """The contents of a scenario file, which a backend accepts after every change."""

    def __init__(self, document, on, sampler):
        self.document, self.on, self.sampler = document, on, sampler

    def error(self, **sections):
        """Return the loader's error for the file with these top-level keys; empty if none."""
        document = self.document | sections
        try:
            load_text(json.dumps(document), self.on)
        except ConfigError as error:
            return str(error)
        except Exception as error:
            error.add_note(f"while loading {json.dumps(document)}")
            raise
        return ""

    def accept(self, **sections):
        """Replace top-level keys if the result is valid, and return whether it is."""
        if is_valid := not self.error(**sections):
            self.document = self.document | sections
        return is_valid

    def attempt(self, make_sections):
        """Accept the first valid result of a function, and return whether there was one."""
        return any(self.accept(**make_sections()) for _ in range(ATTEMPTS))

    def start_with(self, focus):
        """Search for a small file that contains a key or choice.

        An error usually names what is missing, such as `set cluster.raft: true`. Its words are
        therefore the hints for the next attempt.
        """
        sampler, rng, empty = self.sampler, self.sampler.rng, self.document
        for _ in range(FOCUS_ROUNDS):
            self.document, sampler.hints = empty, ()
            for key, probability in FREQUENT_KEYS.items():
                if rng.random() < probability:
                    self.add_key("cluster", key)
            self.add_some(self.add_step, STEPS, rng.choice([0, 0, 1]))
            for _ in range(FOCUS_ATTEMPTS):
                document = self._with(focus)
                if not (error := self.error(**document)):
                    # A section may be null, but further keys will be added to it.
                    sections = {key: document[key] or empty[key] for key in empty}
                    self.document, sampler.hints = document | sections, ()
                    if focus in used(SCHEMA, "", document):
                        return
                    break
                problem = error.partition("\n")[0].split(": ", 2)[-1].partition("one of")[0]
                words = re.findall(r"[\w-]+", problem.lower())
                sampler.hints = {*sampler.hints, *words, *(f"{word}s" for word in words)}
                self._add_hinted()
        sampler.hints = ()

    def _with(self, focus):
        """Return the file with one more part, which leads to a key or choice. It may be invalid."""
        sampler, document = self.sampler, self.document
        sampler.focus = focus
        section = sampler.rng.choice(sampler.towards_focus(TOP))
        if section == "steps":
            value = [*document["steps"], sampler.mapping(STEP, "step")]
        elif section == "expect":
            value = [sampler.mapping(CHECK, "expectation")]
        elif isinstance(value := sampler.value(*TOP[section]), dict):
            value = document[section] | value
        sampler.focus = ""
        return document | {section: value}

    def _add_hinted(self):
        """Try to add a cluster key or a step that the hints name."""
        hinted = [word for word in (*CLUSTER, *STEPS) if word in self.sampler.hints]
        word = self.sampler.rng.choice(hinted or [None])
        if word in CLUSTER:
            self.add_key("cluster", word)
        if word in STEPS and len(self.document["steps"]) < 3:
            self.add_step(word)

    def add_key(self, section, key):
        schema, path = {"cluster": CLUSTER, "network": NETWORK}[section][key]
        old = self.document[section]
        if key in old:
            return False
        return self.attempt(lambda: {section: old | {key: self.sampler.value(schema, path)}})

    def add_setting(self, name):
        cluster = self.document["cluster"]

        def changed():
            overrides = {name: self.sampler.value(*SETTINGS[name])} | cluster.get("overrides", {})
            return {"cluster": cluster | {"overrides": overrides}}

        return self.attempt(changed)

    def add_step(self, word, **keys):
        """Append a step with random arguments. `keys` appear next to its name."""
        steps = self.document["steps"]

        def changed():
            step = self.sampler.mapping(STEP, "step", word)
            if "at" in keys:
                step = {word: step[word]}
            # Only a step with an ID can be healed by name, or have checks of its own.
            if len(steps) < len(NAMES) and self.sampler.rng.random() < 0.5:
                step["id"] = NAMES[len(steps)]
            return {"steps": [*steps, step | keys]}

        return self.attempt(changed)

    def add_checks(self, candidates):
        """Add the first valid check of each iterable.

        Each is validated alone, since loading the others again would take most of a search's time.
        """
        valid = []
        for checks in candidates:
            valid += islice((check for check in checks if not self.error(expect=[check])), 1)
        while valid and not self.accept(expect=[*self.document["expect"], *valid]):
            valid.pop()

    def random_checks(self, word, *, is_timed):
        """Yield checks with random arguments. Only a timed one can have `at` or `within`."""
        for _ in range(ATTEMPTS):
            check = self.sampler.mapping(CHECK, "expectation", word)
            if is_timed:
                yield check | self.sampler.mapping(CHECK, "expectation", word)
            else:
                yield {key: check[key] for key in check if key not in ("at", "within")}

    def add_some(self, add, names, count):
        """Call `add` with random names, until `count` are accepted or most were refused."""
        for name in self.sampler.rng.sample(list(names), min(len(names), ATTEMPTS * count)):
            if count <= 0:
                return
            count -= add(name)


def random_draft(seed, on="sim", *, is_cheap=False):
    """Return a random scenario. A cheap one has few nodes, and only usual quantities."""
    rng = random.Random(seed)
    is_large = rng.random() < LARGE and not is_cheap
    nodes = rng.randint(24, 34) if is_large else rng.choice([1, 2, 3, 3, 3, 4, 4, 4, 5, 5, 7])
    sampler = Sampler(rng, nodes, 0 if is_cheap else UNUSUAL)
    draft = Draft({"cluster": {}, "network": {}, "steps": [], "expect": []}, on, sampler)

    draft.start_with(FOCUSES[seed % len(FOCUSES)])
    for key in ("nodes", *rng.sample(list(CLUSTER), 3)):
        draft.add_key("cluster", key)
    draft.add_some(draft.add_setting, SETTINGS, rng.choice([0, 1, 2, 3, 5]))
    draft.add_some(lambda key: draft.add_key("network", key), NETWORK, rng.choice([0, 0, 0, 1, 2]))
    for key in TOP:
        if key not in draft.document and rng.random() < 0.15:
            draft.attempt(lambda key=key: {key: sampler.value(*TOP[key])})

    for _ in range(rng.choice([0, 0, 1, 1, 1, 2, 3])):
        # Most checks are about the faults that peers should detect, so these appear more often.
        detectable = [word for word, step in STEPS.items() if step.DETECTED_NODES]
        draft.add_some(draft.add_step, detectable if rng.random() < 0.3 else STEPS, 1)
    # A timed check keeps the run going, which would hide that it ends too early without one.
    is_timed = rng.random() < 0.5
    words = rng.sample(list(CHECKS), rng.randint(10, 20))
    draft.add_checks(draft.random_checks(word, is_timed=is_timed) for word in words)
    return draft
