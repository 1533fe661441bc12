"""A Hypothesis strategy for scenario files: a cluster, random settings and overlapping faults.

Every fault ends by itself, except that a few nodes may stay down. Convergence is therefore due
after the last step. Examples are documents in the public format, so a failing one can be saved and
given to `swimnomad run`.
"""

import math

from hypothesis import strategies as st

ZONES = ("az-a", "az-b", "az-c")
STEPS_MAX = 8
DELAY_MAX = 10
"""Maximum packet delay in seconds."""
ROLLED_MAX = 6
"""Maximum nodes per `rolling` step; more would only repeat the same transitions."""

SETTINGS = {
    "probe_interval": ["500ms", "1s", "2s"],
    "probe_timeout": ["100ms", "200ms", "400ms"],
    "indirect_checks": [0, 1, 3],
    "stream_pings": [True, False],
    "suspicion_mult": [2, 3, 4, 6],
    "suspicion_max_timeout_mult": [1, 3, 6],
    "awareness_max_multiplier": [1, 4, 8],
    "lha_suspicion": [True, False],
    "buddy": [True, False],
    "gossip_interval": ["100ms", "200ms", "500ms"],
    "gossip_nodes": [1, 2, 3, 5],
    "retransmit_mult": [1, 2, 4],
    "gossip_to_the_dead_time": ["5s", "15s", "30s"],
    "push_pull_interval": ["5s", "15s", "30s"],
    "reconnect_interval": ["5s", "15s", "30s"],
    "packet_bytes_max": [512, 1400],
    "compression": [True, False],
}
"""Plausible settings that do not disable any mechanism required for convergence."""

overrides = st.fixed_dictionaries(
    {}, optional={name: st.sampled_from(values) for name, values in SETTINGS.items()}
)
# Fault durations range from less than one probe interval to more than any suspicion timeout plus
# the gossip-to-the-dead time.
lengths = st.sampled_from([0.5, 3, 8, 20, 60])
gaps = st.sampled_from([0.1, 1, 5, 20])
rates = st.sampled_from(["10%", "30%", "60%", "90%"])
transports = st.sampled_from(["udp", "tcp", "both"])
directions = st.sampled_from(["both", "in", "out"])


class Schedule:
    """The steps drawn so far, and enough state to draw only steps that can be executed.

    Times are nominal: steps such as `leave` take longer, which only delays later steps.
    """

    def __init__(self, draw, zones):
        self.draw = draw
        self.zones = zones
        self.nodes = [node for nodes in zones.values() for node in nodes]
        self.steps = []
        self.now = 0.0
        self.end = 0.0
        """End time of the last fault."""
        self.down_until = dict.fromkeys(self.nodes, -1.0)

    def add_step(self, fault):
        gap = self.draw(gaps)
        self.now += gap
        if step := fault(self):
            self.steps.append({"after": f"{gap}s", **step})
        else:
            self.now -= gap

    def running(self):
        return [node for node in self.nodes if self.down_until[node] < self.now]

    def some(self, nodes, most):
        return self.draw(st.lists(st.sampled_from(nodes), min_size=1, max_size=most, unique=True))

    def victims(self, most):
        """Draw running nodes to stop; one always keeps running. Empty if only one is left."""
        running = self.running()
        return self.some(running, min(most, len(running) - 1)) if len(running) > 1 else []

    def side(self):
        """Draw a zone or a few nodes, never the whole cluster."""
        if self.draw(st.booleans()):
            return self.draw(st.sampled_from(ZONES))
        return self.some(self.nodes, len(self.nodes) // 2)

    def timing(self, stopped=()):
        """Draw `for`, and sometimes `every` and `times`, for a fault that stops these nodes."""
        length = self.draw(lengths)
        keys, end = {"for": f"{length}s"}, self.now + length
        if length <= 20 and self.draw(st.booleans()):
            every, times = length + self.draw(gaps), self.draw(st.integers(2, 3))
            keys |= {"every": f"{every}s", "times": times}
            end += every * (times - 1)
        self.end = max(self.end, end)
        self.down_until |= dict.fromkeys(stopped, end + 0.01)
        return keys

    def links(self):
        return {"target": self.side(), "direction": self.draw(directions), **self.timing()}

    # Each of the following methods draws one step, or returns None if it is impossible now.

    def outage(self):
        word = self.draw(st.sampled_from(["pause", "kill"]))
        target = self.victims(len(self.nodes) // 2)
        return {word: {"target": target, **self.timing(target)}} if target else None

    def removal(self):
        # Limit permanent removals: Serf reconnects to a random failed member, so with too many of
        # them any time limit would be flaky.
        gone = sum(until == math.inf for until in self.down_until.values())
        target = self.victims(1) if gone < max(len(self.nodes) // 4, 1) else []
        self.down_until |= dict.fromkeys(target, math.inf)
        return {self.draw(st.sampled_from(["kill", "leave"])): target} if target else None

    def rolling(self):
        if not (target := self.victims(ROLLED_MAX)):
            return None
        batch, wait = self.draw(st.integers(1, 3)), self.draw(gaps)
        down = self.draw(st.sampled_from([0.5, 3, 8]))
        restart = {
            "target": "each",
            "data": self.draw(st.sampled_from(["same", "empty"])),
            "address": self.draw(st.sampled_from(["same", "new"])),
        }
        steps = [
            {self.draw(st.sampled_from(["leave", "kill"])): "each"},
            {"after": f"{down}s", "restart": restart},
        ]
        self.now += math.ceil(len(target) / batch) * (down + wait) - wait
        return {"rolling": {"target": target, "batch": batch, "wait": f"{wait}s", "steps": steps}}

    def partition(self):
        one_way = self.draw(st.booleans())
        return {"partition": {"side": self.side(), "one-way": one_way, **self.timing()}}

    def loss(self):
        rate, transport = self.draw(rates), self.draw(transports)
        return {"loss": {**self.links(), "rate": rate, "transport": transport}}

    def block(self):
        return {"block": {**self.links(), "transport": self.draw(transports)}}

    def latency(self):
        delay = {"uniform": ["1ms", self.draw(st.sampled_from(["300ms", "2s", f"{DELAY_MAX}s"]))]}
        return {"latency": {**self.links(), "delay": delay, "transport": self.draw(transports)}}

    def mangle(self):
        word = self.draw(st.sampled_from(["duplicate", "reorder", "corrupt"]))
        return {word: {**self.links(), "rate": self.draw(rates)}}

    def starve(self):
        delay = {"uniform": ["0s", self.draw(st.sampled_from(["300ms", "2s"]))]}
        # No other step may stop these nodes meanwhile, since `starve` fails on a stopped node.
        target = self.victims(3)
        return (
            {"starve": {"target": target, "delay": delay, **self.timing(target)}}
            if target
            else None
        )

    def tags(self):
        target = self.some(self.running(), 3)
        return {"tags": {"target": target, "set": {"step": f"s{len(self.steps)}"}}}

    def force_leave(self):
        by = self.draw(st.sampled_from(self.running()))
        target = self.some([node for node in self.nodes if node != by], 1)
        word = self.draw(st.sampled_from(["force-leave", "prune"]))
        return {word: {"target": target, "by": by}}


FAULTS = (
    *(Schedule.outage, Schedule.removal, Schedule.rolling, Schedule.partition, Schedule.loss),
    *(Schedule.block, Schedule.latency, Schedule.mangle, Schedule.starve, Schedule.tags),
    Schedule.force_leave,
)


@st.composite
def scenarios(draw, nodes_max):
    """Draw a scenario document with 3 to `nodes_max` nodes in three zones."""
    # Sizes are sampled, because `integers` and `lists` favour small values.
    count = draw(st.sampled_from(range(3, nodes_max + 1)))
    names = [f"node-{number}" for number in range(1, count + 1)]
    zones = {zone: names[index :: len(ZONES)] for index, zone in enumerate(ZONES)}
    cluster = {
        "zones": zones,
        "profile": draw(st.sampled_from(["local", "lan"])),
        "start": draw(st.sampled_from(["converged", "empty"])),
        "overrides": draw(overrides),
    }
    schedule = Schedule(draw, zones)
    for _ in range(draw(st.sampled_from(range(1, STEPS_MAX + 1)))):
        schedule.add_step(draw(st.sampled_from(FAULTS)))
    # Packets to unresolved peers have no checksum. Without encryption, a bit flip
    # can corrupt a member's tags until that member happens to notice.
    if any("corrupt" in step for step in schedule.steps):
        cluster["encrypt"] = True
    # The last step marks the end of the faults.
    rest = max(schedule.end - schedule.now, 0) + 1
    return {
        "cluster": cluster,
        # The run must continue after a step whose broadcast has timed out.
        "exact-timing": True,
        "steps": [*schedule.steps, {"after": f"{rest:.1f}s", "event": "faults-ended"}],
        "expect": [{"invariants": None, "always": True}],
    }
