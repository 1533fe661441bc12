"""Records on simulated nodes what details_test.go records on real Serf."""

from swimnomad.protocol.serf import events
from swimnomad.protocol.swim.events import LeaveFinished
from swimnomad.sim.cores import serf_node

SAMPLE_INTERVAL = 0.1
QUEUES = ("broadcasts", "intents", "events")
MEMBER_EVENTS = {
    events.MemberJoined: "member-join",
    events.MemberLeft: "member-leave",
    events.MemberFailed: "member-failed",
    events.MemberUpdated: "member-update",
    events.MemberReaped: "member-reap",
}


def number_of(name):
    """Return 7 for the node `node-7` or the member `node-7.global`."""
    return int(name.removeprefix("node-").removesuffix(".global"))


class Recorder:
    """Collects the detailed fields of a `Run`."""

    def __init__(self, duration):
        self.deliveries, self.depths, self.returns = [], [], []
        self.wrong_entries = 0
        self._samples = round(duration / SAMPLE_INTERVAL)
        self._world = None

    def attach(self, world):
        """Start recording. The run calls this after every step; only the first call matters."""
        if self._world is None:
            self._world = world
            world.observers.append(self._on_event)
            world.schedule.at(SAMPLE_INTERVAL / 2, self._sample)

    def _on_event(self, now, node, event):
        if kind := MEMBER_EVENTS.get(type(event)):
            self.deliveries.append((now, number_of(node), kind, number_of(event.member.name)))
        elif isinstance(event, events.UserEventReceived):
            self.deliveries.append((now, number_of(node), "user", int(event.payload)))
        elif isinstance(event, LeaveFinished | events.TagsFinished):
            self.returns.append(now)

    def _sample(self):
        running = [serf_node(host.core) for host in self._world.hosts.values() if host.is_running]
        self.depths.append(tuple(map(max, zip(*map(_depths, running), strict=True))))
        if len(self.depths) < self._samples:
            self._world.schedule.at((len(self.depths) + 0.5) * SAMPLE_INTERVAL, self._sample)
        else:
            self.wrong_entries = _count_wrong_entries(running)


def _depths(serf):
    stats = serf.stats()
    return serf.swim.queue_length, int(stats["intent_queue"]), int(stats["event_queue"])


def _count_wrong_entries(running):
    tags = {serf.name: serf.local_member.tags for serf in running}
    wrong = 0
    for observer in running:
        wrong += len(tags.keys() - observer.members.keys())
        for name, entry in observer.members.items():
            if name in tags:
                wrong += entry.status is not events.Status.ALIVE or entry.tags != tags[name]
            else:
                wrong += entry.status is not events.Status.LEFT
    return wrong
