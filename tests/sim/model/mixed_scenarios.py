"""Generates scenario files that mix all steps, checks and products that the model supports.

A number determines a scenario. These are not Hypothesis strategies, because a comparison of the
simulators takes many runs of each scenario, which is too slow for shrinking.
"""

import json
import random

from swimnomad.errors import ConfigError
from swimnomad.products.catalog import PRODUCTS, product_named
from swimnomad.scenario.backends.model.limits import SETTINGS
from swimnomad.scenario.files.loader import load_text
from tests.properties import random_scenarios

SIZES = (4, 6, 9, 12, 16, 24, 36)
GAPS = ("100ms", "1s", "3s", "8s", "20s")
LENGTHS = (0.3, 2, 6, 15, 40)
"""Seconds of a fault: from less than a probe interval to more than most suspicion timeouts."""
LIMITS = ("1s", "5s", "15s", "40s", "90s")
LINK_WORDS = ("partition", "block", "stall", "loss", "latency")
STATUS_AFTER = {"kill": "failed", "pause": "failed", "leave": "left", "start": "alive"}
OVERRIDES = {
    **{name: values for name, values in random_scenarios.SETTINGS.items() if name in SETTINGS},
    "lifeguard": [True, False],
    "rejoin_after_leave": [True, False],
    "reap_interval": ["5s"],
    "reconnect_timeout": ["20s"],
    "tombstone_timeout": ["20s"],
}
ATTEMPTS_MAX = 200
STEP_WORDS = (
    *("start", "kill", "leave", "restart", "replace", "churn", "pause", "resume", "event"),
    *("partition", "block", "stall", "loss", "latency", "heal", "repeat", "rolling", "broadcast"),
    *("starve", "join", "tags", "force-leave", "prune", "rollout"),
)
CHECK_WORDS = (
    *("converged", "agree", "status", "detected", "dissemination", "false-positives"),
    *("flaps", "health-score", "queues", "event-delivered", "delivered", "stable-queues", "load"),
    *("unhealthy-entries", "ring-quorum", "leaves-taken-for-crashes"),
)
"""What the generator uses. A test requires that this is all that the model accepts."""
LOAD_WORDS = ("broadcast", "delivered", "stable-queues", "load", "unhealthy-entries", "ring-quorum")
"""The step and the checks that `with_load` adds to a finished draft."""
FLEET_WORDS = ("starve", "join", "tags", "force-leave", "prune", "leaves-taken-for-crashes")
"""The steps and the check that `with_fleet` adds."""
MEMBERSHIP_STEPS = tuple(
    word for word in STEP_WORDS if word not in (*LOAD_WORDS, *FLEET_WORDS, "rollout")
)
MEMBERSHIP_CHECKS = tuple(word for word in CHECK_WORDS if word not in LOAD_WORDS + FLEET_WORDS)


def scenario_text(number, sizes=SIZES):
    """Return the file with this number, which is valid for both simulators."""
    rng = random.Random(number)
    product = rng.choice(["", "", "consul", *(product.name for product in PRODUCTS)])
    for _ in range(ATTEMPTS_MAX):  # Not every product has every step and setting.
        document = _Draft(rng, product, rng.choice(sizes)).document()
        document = with_load(document, random.Random(f"{number}/load"))
        document = with_fleet(document, random.Random(f"{number}/fleet"))
        text = _as_yaml(with_rollout(document, random.Random(f"{number}/rollout")))
        try:
            for on in ("model", "sim"):
                load_text(text, on)
        except ConfigError:
            continue
        return text
    return scenario_text(f"{number} again", sizes)  # The product does not have these sizes.


def with_load(document, rng):
    """Give some drafts a stream of updates, members with a size, and the checks of those."""
    product = product_named(document["cluster"].get("product", "swimnomad"))
    if rng.random() >= (0.5 if product.dskit else 0.2):
        return document
    stream = {"rate": rng.choice([0.5, 3, 12]), "size": rng.choice(["20B", "300B"]), "for": "15s"}
    sizes = [{"name-length": 60}, {"tags": {"team": "payments"}} if product.serf else {}]
    checks = [
        {"delivered": rng.choice(["50%", "95%"]), "within": rng.choice(["1s", "30s"])},
        {"stable-queues": {}},
        {"load": {"bytes-per-second": rng.choice([500, 100_000])}, "at": "20s"},
    ]
    if not product.serf:
        stream |= rng.choice([{}, {"keys": 5}])
        sizes += [{"metadata": "300B"}, {"state": "5kB"}]
    if product.dskit:
        checks += [{"unhealthy-entries": 0}, {"ring-quorum": {}}]
    return {
        **document,
        "cluster": document["cluster"] | rng.choice(sizes),
        "steps": [{"broadcast": stream}, *document["steps"]],
        "expect": [*document["expect"], *checks],
    }


def with_fleet(document, rng):
    """Give some drafts a group with its own configuration, and one of an operator's steps."""
    if rng.random() >= 0.3:
        return document
    product = product_named(document["cluster"].get("product", "swimnomad"))
    settings = [{"gossip_interval": "100ms"}, {"retransmit_mult": 2}, {"probe_interval": "3s"}]
    overrides = rng.choice(
        [one for one in settings if one.keys() <= product.settings.keys()] or [{}]
    )
    configurations = [{}, {"overrides": overrides}, {"cpu": "1%"}]
    steady = {"target": "*", "rate": rng.choice([0.2, 0.5]), "for": "10s"}
    starved = rng.choice([{"cpu": "0.1%"}, {"cpu": "2%"}, {"delay": {"uniform": ["0s", "2s"]}}])
    choices = [
        [{"starve": {"target": rng.choice(["random", "some"]), **starved, "for": "20s"}}],
        [{"join": rng.choice(["random", "some"])}],
        [{"replace": {"target": "some", "how": "kill", "address": "same"}}],
        [{"replace": {"target": "some", "overrides": overrides}}],
        [{"replace": steady}],
    ]
    if product.serf:
        configurations.append({"tags": {"lifecycle": "spot"}})
        removal = {rng.choice(["force-leave", "prune"]): "of gone", "after": rng.choice(GAPS)}
        choices += [
            [{"tags": {"target": "some", "set": {"build": "2027.01"}}}],
            [{"kill": "random", "id": "gone"}, removal],
            [{rng.choice(["force-leave", "prune"]): "random"}],
        ]
    steps = rng.choice(choices)
    checks = [{"leaves-taken-for-crashes": "20%"}] if steps == [{"replace": steady}] else []
    group = {"nodes": "25%", **rng.choice(configurations)}
    return {
        **document,
        "cluster": document["cluster"] | {"groups": {"some": group}},
        "steps": [*steps, *document["steps"]],
        "expect": [*document["expect"], *checks],
    }


def with_rollout(document, rng):
    """Start some drafts with a rollout. In a ring, its ingesters take time to start and to stop."""
    has_ring = {"ring-quorum": {}} in document["expect"]
    if rng.random() >= (0.5 if has_ring else 0.05):
        return document
    rollout = {
        "target": "random 3",
        "batch": rng.randint(1, 2),
        "how": rng.choice(["kill", "leave"]),
        "pause": rng.choice(["0s", "10s"]),
        **rng.choice([{}, {"data": "empty"}, {"name": "new"}, {"grace": "1s"}]),
    }
    times = rng.choice([{}, {"replay-time": "15s"}, {"flush-time": "8s"}]) if has_ring else {}
    return {
        **document,
        "cluster": document["cluster"] | times,
        "steps": [{"rollout": rollout}, *document["steps"]],
    }


def _as_yaml(document):
    """Return a file with one line for each section, step and check."""
    lines = []
    for key, value in document.items():
        if isinstance(value, list):
            lines += [f"{key}:", *(f"  - {json.dumps(item)}" for item in value)]
        else:
            lines.append(f"{key}: {json.dumps(value)}")
    return "\n".join(lines) + "\n"


class _Draft:
    """One attempt at a scenario. The method `step_WORD` or `check_WORD` returns its arguments."""

    def __init__(self, rng, product, size):
        self.rng, self.pick, self.product, self.size = rng, rng.choice, product, size
        self.layout = self.pick(["nodes", "zones", "zones", "regions"])
        long = "payments-prod-eu-west-1-compute-"
        self.places = [self.pick(["", "", "", long]) + name for name in ("east", "west")]
        self.words = {}
        """The name of each step so far, by its ID."""
        self.events = []

    def sometimes(self, probability, **keys):
        """Return the keys, or nothing. Underscores in their names become hyphens."""
        if self.rng.random() >= probability:
            return {}
        return {key.replace("_", "-"): value for key, value in keys.items()}

    def document(self):
        steps = [self.timed_step() for _ in range(self.rng.randint(1, 5))]
        return {
            "cluster": self.cluster(),
            **self.sometimes(0.35, network=self.network()),
            "steps": steps,
            "expect": [self.expectation() for _ in range(self.rng.randint(3, 6))],
            **self.sometimes(0.5, duration=self.pick(["30s", "60s", "120s"])),
        }

    def cluster(self):
        halves = dict(zip(self.places, (self.size // 2, self.size - self.size // 2), strict=True))
        cluster = {
            self.layout: self.size if self.layout == "nodes" else halves,
            "start": self.pick(["converged", "converged", "converged", "empty"]),
        }
        if self.product:
            cluster["product"] = self.product
        else:
            cluster["profile"] = self.pick(["lan", "lan", "local", "wan"])
            cluster["compat"] = self.pick(["safe", "upstream"])
        names = self.rng.sample(sorted(OVERRIDES), self.pick([1, 1, 3]))
        overrides = {name: self.pick(OVERRIDES[name]) for name in names}
        return cluster | self.sometimes(0.4, overrides=overrides)

    def network(self):
        latency = self.pick(["2ms", "30ms", {"uniform": ["1ms", "120ms"]}])
        stall = {"every": "30s", "for": "2s", "of": self.pick(["all", "one"])}
        link = {"between": self.places, "latency": "60ms", "loss": self.pick(["0%", "5%"])}
        return {
            **self.sometimes(0.5, latency=latency),
            **self.sometimes(0.5, loss=self.pick(["1%", "5%", "15%"])),
            **self.sometimes(0.2, stalls=[stall]),
            **self.sometimes(0.3 * (self.layout != "nodes"), links=[link]),
        }

    # --- targets ----------------------------------------------------------------------------------

    def node(self):
        prefix = "node" if self.layout == "nodes" else self.pick(self.places)
        return f"{prefix}-{self.rng.randint(1, self.size // 2)}"

    def victims(self):
        return self.pick([self.node(), "random", "random", "random 2", "random 30%"])

    def group(self):
        has_place = self.layout != "nodes" and self.rng.random() < 0.4
        return self.pick(self.places) if has_place else self.victims()

    def earlier(self, *words):
        """Return the IDs of the steps so far that have one of these names."""
        return [label for label, word in self.words.items() if word in words]

    # --- steps ------------------------------------------------------------------------------------

    def timed_step(self):
        word = self.pick(MEMBERSHIP_STEPS)
        while (arguments := getattr(self, f"step_{word}")()) is None:
            word = self.pick(MEMBERSHIP_STEPS)
        timing = {"after": self.pick(GAPS)}
        timing |= self.sometimes(0.1, after=self.pick(["converged", "agree"]), timeout="90s")
        if word in ("leave", "replace", "repeat", "rolling"):
            timing |= self.sometimes(0.3, background=True)
        label = f"{word}-{len(self.words) + 1}"
        self.words[label] = word
        return {word: arguments, "id": label, **timing}

    def length(self, probability=0.7):
        """Return `for`, sometimes with `every` and `times`; or nothing for a lasting fault."""
        seconds = self.pick(LENGTHS)
        recurrence = self.sometimes(0.2, every=f"{seconds + self.pick([1, 10])}s", times=2)
        return self.sometimes(probability, **{"for": f"{seconds}s"}, **recurrence)

    def links(self):
        return {
            **self.sometimes(0.8, target=self.group()),
            **self.sometimes(0.2, peers=self.group()),
            "direction": self.pick(["both", "both", "in", "out"]),
            "transport": self.pick(["both", "both", "udp", "tcp"]),
            **self.length(),
        }

    def step_start(self):
        names = [f"new{len(self.words)}-{number}" for number in range(self.rng.randint(1, 4))]
        region = {"region": self.pick(self.places)} if self.layout == "regions" else {}
        return {"target": names, **region}

    def step_kill(self):
        return {"target": self.victims(), **self.length(0.4)}

    def step_leave(self):
        return {"target": self.victims()}

    def step_restart(self):
        targets = [f"of {label}" for label in self.earlier("kill", "leave")] or [self.victims()]
        return {"target": self.pick(targets), "data": self.pick(["same", "same", "empty"])}

    def step_replace(self):
        how = self.pick(["leave", "kill"])
        return {"target": self.victims(), "how": how, **self.sometimes(0.3, overlap="3s")}

    def step_churn(self):
        return {
            "every": self.pick(["500ms", "2s", "5s"]),
            "down": self.pick(["1s", "5s", "15s"]),
            "for": self.pick(["5s", "20s"]),
            "how": self.pick(["kill", "leave", "pause"]),
            "data": self.pick(["same", "empty"]),
        }

    def step_pause(self):
        return {"target": self.victims(), **self.length(0.5)}

    def step_resume(self):
        paused = self.earlier("pause")
        return {"target": f"of {paused[-1]}"} if paused else None

    def step_event(self):
        self.events.append(f"deploy-{len(self.events)}")
        return {"name": self.events[-1], "payload": "x" * self.pick([0, 20, 300])}

    def step_partition(self):
        return {
            "side": self.group(),
            **self.sometimes(0.15, against=self.node()),
            **self.sometimes(0.2, one_way=True),
            **self.length(),
        }

    def step_block(self):
        return {"target": self.group(), **self.links()}

    def step_stall(self):
        packets = self.pick(["lost", "late"])
        return {**self.sometimes(0.6, target=self.group()), "packets": packets, **self.length(1)}

    def step_loss(self):
        return {**self.links(), "rate": self.pick(["10%", "30%", "60%", "90%"])}

    def step_latency(self):
        delay = self.pick(["50ms", "400ms", "2s", {"uniform": ["1ms", "1s"]}])
        return {**self.links(), "delay": delay}

    def step_heal(self):
        faults = self.earlier(*LINK_WORDS)
        return self.sometimes(0.5, step=self.pick(faults)) if faults else None

    def step_repeat(self):
        word = self.pick(["event", "replace", "restart"])
        steps = [{word: getattr(self, f"step_{word}")()}]
        return {"times": self.rng.randint(2, 4), "every": self.pick(GAPS[:4]), "steps": steps}

    def step_rolling(self):
        restart = {"target": "each", "data": self.pick(["same", "empty"])}
        steps = self.pick(
            [
                [{self.pick(["leave", "kill"]): "each"}, {"after": "2s", "restart": restart}],
                [{"replace": {"target": "each", "how": self.pick(["leave", "kill"])}}],
                [{"pause": {"target": "each", "for": "2s"}}],
            ]
        )
        wait = self.pick([{"wait": "1s"}, {"wait": "5s"}, {"wait": "converged", "timeout": "60s"}])
        return {"target": "random 3", "batch": self.rng.randint(1, 2), "steps": steps, **wait}

    # --- checks -----------------------------------------------------------------------------------

    def expectation(self):
        # Few scenarios have an event, so those should usually check it.
        word = self.pick([*MEMBERSHIP_CHECKS, *["event-delivered"] * 3])
        while (arguments := getattr(self, f"check_{word.replace('-', '_')}")()) is None:
            word = self.pick(MEMBERSHIP_CHECKS)
        steps = self.earlier("kill", "pause", "partition") if word == "detected" else self.words
        step = {"of": self.pick(list(steps))}
        within, at = {"within": self.pick(LIMITS), **step}, {"at": self.pick(LIMITS)}
        always = [{"always": True}, {"always": True, **step}]
        if word == "detected":
            timings = [within]
        elif word in ("dissemination", "event-delivered"):
            timings = [within, at, {}]
        elif word in ("false-positives", "flaps", "queues"):
            timings = [at, {}, *always]
        else:
            timings = [within, within, at, {}, *always]
        return {word: arguments, **self.pick(timings)}

    def subjects(self):
        steps = self.earlier("kill", "leave", "pause", "restart", "replace", "start", "partition")
        return self.pick([self.node(), *(f"of {label}" for label in steps * 2)])

    def check_converged(self):
        return {}

    def check_agree(self):
        return {}

    def check_status(self):
        statuses = self.rng.sample(["alive", "failed", "left", "none"], self.pick([1, 1, 2, 3]))
        subjects = self.pick([self.subjects(), self.subjects(), "*"])
        others = f"not {subjects}" if subjects.startswith("of ") else self.node()
        return {"of": subjects, "as": statuses, **self.sometimes(0.3, seen_by=others)}

    def check_detected(self):
        return {} if self.earlier("kill", "pause", "partition") else None

    def check_dissemination(self):
        subjects, status = self.subjects(), self.pick(["alive", "failed", "left"])
        # Most other combinations never happen, and so always fail.
        if (steps := self.earlier(*STATUS_AFTER)) and self.rng.random() < 0.8:
            label = self.pick(steps)
            subjects, status = f"of {label}", STATUS_AFTER[self.words[label]]
        elif self.rng.random() < 0.7:
            return None
        return {"of": subjects, "as": status, "max": self.pick(["200ms", "2s", "20s"])}

    def check_false_positives(self):
        return {"max": self.pick([0, 0, 10])}

    def check_flaps(self):
        return {"max": self.pick([0, 0, 3])}

    def check_health_score(self):
        return {"max": self.pick([0, 1, 4])}

    def check_queues(self):
        queue = self.pick(["broadcasts", "broadcasts", "intents", "events"])
        return {queue: self.pick([0, 2, self.size // 2, 2 * self.size])}

    def check_event_delivered(self):
        return {"name": self.pick(self.events)} if self.events else None
