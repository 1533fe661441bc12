"""The state of a modelled pool.

A pool of n members has n² views, and nearly all of them agree. Only the exceptions are stored. A
member that starts, stops or is accused becomes a *subject*: it gets a *slot*, and each observer has
a `View`, an `Intent` and a `Cell` for that slot. Stale gossip reads only one of the first two.
The slot is freed once the views have *settled*, that is, when all live members agree and none has a
message about it. A user event has a slot too.

A view of the gossip layer is one integer, its *rank*: the incarnation, followed by the state in the
two low bits. Rank 0 means that the observer does not know the member.
"""

import math
from typing import Annotated

from swimnomad.sim.model.loops.kinds import MESSAGE_TYPES
from swimnomad.sim.model.loops.structs import (
    Float32,
    Int8,
    Int16,
    Int32,
    SameAs,
    Struct,
    UInt16,
    struct,
)
from swimnomad.sim.model_limits import CONFIRMATIONS_MAX, PEERS_MAX

NEVER = math.inf
HELD = 1e18
"""The arrival time of a packet that a stall holds. Adding a delay does not change it."""
NO_SLOT = NO_MEMBER = NO_EVENT = NO_KEY = NO_STREAM = -1

# The process of a member. One that is starved runs, but its events wait; see `starvation.py`.
STOPPED, RUNNING, PAUSED, STARVED = range(4)

# The states of the gossip layer. `UNKNOWN` is not stored.
ALIVE, SUSPECT, DEAD, LEFT, UNKNOWN = range(5)
STATE_BITS = 2
STATE = 2**STATE_BITS - 1

# Serf's statuses, and those of a user event.
NOT_LISTED, LISTED_ALIVE, LISTED_LEAVING, LISTED_FAILED, LISTED_LEFT = range(5)
NOT_RECEIVED, RECEIVED, DISCARDED = range(3)

NOT_QUEUED, IN_BACKLOG = -1, -2
BROADCASTS, INTENTS, EVENTS = range(3)
IMPLIED_JOIN = 0
"""The type of an `Intent` whose Lamport time has come from a push/pull."""
INTENT_BITS = 2

# The queues of a starved member.
DUE_TIMERS, STREAMS, PACKETS = range(3)
WORK_QUEUES = 3

# The timers of a member that are usually far away.
PUSH_PULL_TIMER, RECONNECT_TIMER, REAP_TIMER, QUEUE_CHECK_TIMER, SUSPICION_TIMER = range(5)
JOIN_TIMER, REJOIN_TIMER = range(5, 7)
TIMERS = 7

# The purposes of a TCP connection. A rejoin is with a member from a snapshot.
PERIODIC, JOINS_SEED, REJOINS, RECONNECTS, PINGS, ASKED_TO_JOIN = range(6)

GOSSIP_TICKER, PROBE_TICKER = range(2)
INPUT_HEAP, TIMER_HEAP, HELD_HEAP = range(3)
"""Inputs are due soon, so their heap stays small however many timers are set. The third heap has
the inputs that are `HELD`, in the order in which they were sent."""
BLOCK_SLOTS = 16
"""The number of slots that share a `Block`."""
UDP, TCP = range(2)
SENDS, RECEIVES = 1, 2
"""The bits that say on which sides of a fault a member is."""
CONSTANT, UNIFORM, NORMAL, LOGNORMAL, PARETO, TRACE, QUANTILES = range(7)

# The phases of a graceful leave.
NOT_LEAVING, SENDING_INTENT, SENDING_DEAD, PROPAGATING, HAS_LEFT = range(5)

# What a restarted member finds in its snapshot.
NO_SNAPSHOT, CLOCK_ONLY, FULL_SNAPSHOT = range(3)
SEEDS_MAX = 3
SAMPLES_AHEAD = 32
FLIGHTS = 8
SIZE_CLASSES_MAX = 8

# The types of row in the log.
STATUS_CHANGED, ACCUSED, REFUTED, DELIVERED, DEPTH_SEEN, HEALTH_CHANGED, ACCUSED_AGAIN = range(7)


@struct
class View(Struct):
    """What decides whether a claim about a subject is news to an observer."""

    rank: Int32
    counted: Int32
    """A bit for each accuser number that would not confirm the observer's suspicion."""


@struct
class Intent(Struct):
    """The latest intent that an observer has for a subject."""

    stamp: Int32
    """Its Lamport time, followed by its type in the `INTENT_BITS`."""


@struct
class Cell(Struct):
    """The rest of what an observer knows about a subject, which only news reads or changes."""

    since: float
    """The time of the last change of state."""
    rules: Int16
    """The `Rules` for the pool size at the start of the suspicion."""
    missing: Int8
    """The number of further accusers that the suspicion would count."""
    own_number: Int8
    """The observer's own accuser number, or 0 if it has not accused the subject."""
    status: Int8
    queued: Int8
    """The type of the observer's queued claim about the subject, `NOT_QUEUED` or `IN_BACKLOG`."""
    place: UInt16
    """The place of that claim in its lane."""


@struct
class Block(Struct):
    """A summary of an observer's suspicions in `BLOCK_SLOTS` slots, so that few are read again."""

    deadline: float
    """A time before which none expires, except for those that have an event already."""


@struct
class Subject(Struct):
    """The member or the user event in a slot."""

    changed: float
    """When a view of it last changed."""
    checked: float
    """When its views were last compared."""
    first_gone: float
    """When it was first listed as failed or left."""
    accused_since: float
    """The earliest start of the probe to which its suspicions at the rank `accused` are traced."""
    savings: Annotated[list[float], 2]
    """The bytes of a user event that compression saves: alone in a packet, and after others."""
    listed: Annotated[list[Int32], 5]
    """The number of live members that list it with each status."""
    number: Int32
    """The index of the member or of the user event, or the negated value of that event's update."""
    uses: Int32
    """The messages about it that are in flight or queued, except for queued alive messages."""
    suspecting: Int32
    """The number of live members that suspect it."""
    accusers: Int32
    accused: Int32
    """The highest rank with which its current process has been accused."""
    ltime: Int32
    """The Lamport time of a user event."""
    size: Int32
    """The size of a user event in bytes; 0 for a member."""
    is_used: bool
    has_only_cut_accusers: bool
    """Whether all suspicions at the rank `accused` started behind a link that was cut."""
    is_pruned: bool
    """Whether any member has erased it because of a prune."""


@struct
class Settled(Struct):
    """The view of a member that has no slot."""

    since: float
    rank: Int32
    ltime: Int32
    last_boot: Int32
    """If the member is gone, the last process that knows it. Later ones never learn of it."""
    status: Int8


@struct
class Entry(Struct):
    """A queued message, or a hole if its slot is `NO_SLOT`."""

    value: Int32
    """The rank of a claim, the Lamport time of an intent, the size of a user event, or the value
    of an update."""
    slot: Int16
    accuser: Int8
    """The number of a claim's accuser. It is 1 for a leave intent that prunes its subject."""


@struct
class Run(Struct):
    """The entries of a lane from `start` to before `end`, which have one transmit count."""

    start: Int32
    end: Int32
    transmits: Int32


@struct
class Lane(Struct):
    """A member's queued messages of one type; see `lanes.py`."""

    length: Int32
    """The number of messages."""
    end: Int32
    """The number of entries, including the holes."""
    runs: Int32


@struct
class Space(Struct):
    """The entries or the runs that each member has for one lane."""

    size: int
    most_used: int
    mark: int
    """The use above which the caller has to enlarge the table."""


@struct
class Part(Struct):
    """The messages of one type in the packet that is being sent. They are in `Pool.sent`."""

    count: int
    runs: int
    """The number of runs from which they come, which are in `Pool.sent_runs`."""
    transmits: int
    """The highest of their transmit counts."""
    size: int
    """The bytes of each one. A user event has its own size instead."""


@struct
class Flight(Struct):
    """A `Part` that has been sent, but not compared with its receiver's views; see `news.py`."""

    arrival: float
    sender: int
    receiver: int
    kind: int
    count: int


@struct
class SizeClass(Struct):
    """The members whose alive messages have about one size."""

    size: int
    """The bytes of such a message in a compound."""
    cumulative: float
    """The fraction of the members whose messages are at least this long."""


@struct
class Cohort(Struct):
    """The messages of one `SizeClass` in a `Backlog`, which are sent in turn."""

    depth: Int32
    """The number that are still queued."""
    count: Int32
    sent: Int32
    """The transmissions of all of them so far."""


@struct
class BacklogPart(Struct):
    """The messages from a `Backlog` in the packet that is being sent."""

    count: int
    bytes: int
    counts: Annotated[list[int], SIZE_CLASSES_MAX]


@struct
class Backlog(Struct):
    """A member's queued alive messages about settled members; see `backlogs.py`."""

    depth: Int32
    """Their number. While it is 0, the place and the member's cohorts mean nothing."""
    place: Int32
    """The place from which the entries in the lane of alive messages are newer."""


@struct
class Round(Struct):
    """A member's latest probe round that did not get a direct ack in time."""

    deadline: float
    sequence: Int32
    target: Int32
    rank: Int32
    """The view of the target at the start of the round."""
    helpers: Int8
    nacks: Int8
    has_contact: bool
    """Whether the TCP ping is answered in time."""
    is_cut: bool
    """Whether the link to the target was cut at the start of the round."""


@struct
class Peer(Struct):
    """What others read about a member for each packet. The table is small enough to be cached."""

    slot: Int16
    life: Int8
    has_news: bool
    """Whether any of its queues holds a message."""


@struct
class Member(Struct):
    """The private state of a member, in four cache lines.

    Most packets need only the first two, which end with the depth of the `backlog`.
    """

    known: Int32
    """The size of its gossip layer's table."""
    listed: Int32
    """The size of its Serf table."""
    probe_target: Int32
    probe_stride: Int32
    probes_left: Int32
    """The number of positions until the end of its pass over the members."""
    health: Int16
    is_probing: bool
    """Whether its `round` is open."""
    has_missed_tick: bool
    has_roster: bool
    """Whether it knows the live members that have settled."""
    is_busy: Annotated[list[bool], 3]
    leave_phase: Int8
    has_joined: bool
    tuning: Int8
    """The index of its entry in `Pool.tunings`."""
    has_own_ticks: bool
    """Whether its probe and gossip ticks are events, so that the tickers skip it."""
    clock: Int32
    boot: Int32
    """The number of its process among all starts; 0 for the initial members."""
    event_clock: Int32
    statuses: Annotated[list[Int32], 5]
    """The number of members that it lists with each status."""
    lanes: Annotated[list[Lane], MESSAGE_TYPES]
    backlog: Backlog
    ignores_old_events: bool
    """Whether it is joining its seeds, and discards the user events that were sent before."""
    seeds_tried: Int8
    rejoins_left: Int16
    """The number of members from its snapshot that it may still try to contact."""
    event_floor: Int32
    """The Lamport time before which it ignores user events."""
    newest_event: Int32
    seeds: Annotated[list[Int32], SEEDS_MAX]
    seed_count: Int8
    has_waited: bool
    """Whether its first push/pull tick, which is skipped, has passed."""
    round: Round
    started: float
    pass_started: float
    timers: Annotated[list[float], TIMERS]


@struct
class Update(Struct):
    """An application's update; see `holdings.py`."""

    time: float
    key: Int32
    previous: Int32
    """The value of the update before it with its key, or 0."""
    size: Int32
    stream: Int32
    """The stream for which its deliveries are counted; `NO_STREAM` for a ring entry."""
    state: Int8
    """The `ring_state` that the owner of a ring entry had."""


@struct
class Carrier(Struct):
    """The state of a member that only some runs need."""

    held_bytes: int
    """The size of all updates that it holds."""
    join_ends: float
    """When the push/pull ends that it has been asked to run."""
    stopped: float
    """When its last process ended."""
    direct_since: float
    direct_until: float
    direct_count: Int32
    """The oversized updates that it sends one after the other, between those two times."""
    last_unexpected: Int32
    """The highest value that an update from before its start can have."""
    inbox_bytes: Int32
    """The part of its receive buffer that packets with news have filled during a pause."""
    ring_key: Int32
    heir: Int32
    """The later member that has taken over its address, or 0."""
    is_seed: bool
    has_heartbeats: bool
    """Whether its process gossips its ring entry."""
    ring_state: Int8
    """The state of that entry, which only the caller interprets."""
    was_answered: bool
    """Whether a push/pull that it has been asked to run has succeeded."""


@struct
class Sent(Struct):
    """The traffic of one member."""

    datagrams: int
    streams: int
    bytes: float
    cross_zone_bytes: float


@struct
class Alarm(Struct):
    """The earliest of a member's `timers`. It has a table of its own, which each sweep reads."""

    time: float


@struct
class Event(Struct):
    """Something that happens to `member`. The use of the other fields depends on its kind."""

    deadline: float
    """The time at which the caller of a TCP connection, or the sender of a ping, gives up.
    For an update over TCP, the time at which its connection is established."""
    handshake: Float32
    """The seconds from the start of a push/pull until its connection is established."""
    next: Int32
    """The event that follows it at the same time, or the next unused one; else `NO_EVENT`."""
    member: Int32
    boot: Int32
    sender: Int32
    target: Int32
    value: Int32
    slot: Int16
    kind: Int8
    accuser: Int8
    status: Annotated[int, SameAs("accuser")]
    """`PUSHED_VIEW`: the Serf status in the view."""
    ltime: Annotated[int, SameAs("target")]
    """`PUSHED_VIEW`: the Lamport time of that status."""
    leave_phase: Annotated[int, SameAs("target")]
    """`PUSH_PULL`: how far the caller's graceful leave had come when it sent its state."""
    attempt: Annotated[int, SameAs("accuser")]
    """`SYN_AGAIN`: the number of SYNs that a fault has blocked."""
    has_nack: Annotated[int, SameAs("accuser")]
    """`RELAYED_PING`: whether the helper's nack is scheduled already."""
    is_direct: Annotated[int, SameAs("accuser")]
    """An update: whether it has come over TCP, from its writer."""


@struct
class Chain(Struct):
    """Some events that are linked by `Event.next`. If `first` is `NO_EVENT`, there are none."""

    first: Int32
    last: Int32


@struct
class Due(Struct):
    """An item of a heap: the first of some events that were scheduled in a row for one time."""

    time: float
    sequence: int
    event: int


@struct
class Row(Struct):
    """An observation for the caller."""

    time: float
    margin: float
    """The seconds that a refuted suspicion had left."""
    reserve: float
    """The same with 2n + 1 confirmations instead of n."""
    observer: Int32
    subject: Int32
    """A member, a user event or a queue."""
    value: Int32
    """An incarnation, a Lamport time, a depth or a health score."""
    detail: Int16
    """The health score of an accuser, or the confirmations of a refuted suspicion."""
    kind: Int8
    before: Int8
    after: Int8


@struct
class Rules(Struct):
    """The limits and timeouts for a range of pool sizes, as the core computes them."""

    retransmit_limit: int
    update_limit: int
    confirmations: int
    push_pull_interval: float
    suspicion_timeouts: Annotated[list[float], CONFIRMATIONS_MAX + 1]


@struct
class Tick(Struct):
    """The phase of one member in a ticker."""

    phase: float
    member: int


@struct
class Ticker(Struct):
    """A periodic timer of all members, which visits them in the order of their phases."""

    interval: float
    due: float
    turn: int
    position: int


@struct
class Delay(Struct):
    """A `Latency`. Its `values`, followed by any `shares`, are in `Pool.numbers`."""

    kind: int
    a: float
    b: float
    first: int
    count: int


@struct
class Throttle(Struct):
    """The limit of a starved member, and the work that waits for it; see `starvation.py`."""

    delay: Delay
    quota: float
    """The CPU seconds in each `period`; 0 if the member has a `delay` instead."""
    period: float
    left: float
    next_period: float
    cost: float
    """The CPU seconds of the current item."""
    last_due: float
    last_arrival: float
    last_sender: Int32
    """With `last_arrival`, it identifies the latest packet."""
    buffered: Int32
    """The bytes in the receive buffer."""
    serial: Int32
    """The value of its `WORK` events. Those of an earlier starvation are ignored."""
    queues: Annotated[list[Chain], WORK_QUEUES]
    turn: Int8
    """The queue of the current item."""
    is_active: bool
    is_awake: bool
    """Whether a `WORK` event is scheduled."""
    is_in_item: bool
    is_dropping: bool
    """Whether the latest packet has overflowed the receive buffer."""


@struct
class Link(Struct):
    """The path from one region to another."""

    delay: Delay
    loss: float


@struct
class Fault(Struct):
    """A `ModelFault`. The members on its sides are in `Pool.sides`."""

    delay: Delay
    since: float
    until: float
    loss: float
    applies_to: Annotated[list[bool], 2]
    is_mutual: bool
    is_blocked: bool
    is_cut: bool
    is_held: bool


@struct
class QueueTotals(Struct):
    """One kind of queue in the whole pool."""

    busy: int
    """The number of members on which it is not empty."""
    reported: int
    """The depth above which the log gets a row."""
    dropped: int


@struct
class Tuning(Struct):
    """The settings in which members may differ. Most are copied from those of the core."""

    probe_interval: float
    probe_timeout: float
    ack_timeout: float
    """The shorter of those two."""
    gossip_interval: float
    gossip_nodes: int
    first_size: int
    """Where its part of `Pool.rules_by_size` starts."""
    indirect_checks: int
    awareness_max_multiplier: int
    nack_fraction: float
    push_pull_interval: float
    tcp_timeout: float
    broadcast_timeout: float
    leave_propagate_delay: float
    stream_pings: bool
    round_robin: bool
    lha_probe: bool
    lha_probe_timeout: bool
    buddy: bool


@struct
class Settings(Struct):
    """The constants of a run. Most are copied from the core's settings of the same name."""

    gossip_to_the_dead_time: float
    capacities: Annotated[list[int], 3]
    """The number of messages that each queue can hold."""
    fanout_max: int
    """The most packets that any member sends for one event."""
    reap_interval: float
    reconnect_interval: float
    reconnect_timeout: float
    tombstone_timeout: float
    queue_check_interval: float
    queue_depth_max: int
    queue_depth_min: int
    event_buffer: int
    accuser_numbers: int
    """The accusers of one subject that can be told apart. Further ones reuse their numbers."""
    is_safe: bool
    has_serf: bool
    join_retry: float
    ignores_old_events: bool
    ignores_old_events_if_alone: bool
    sweep_interval: float
    dial_timeout: float
    """The time limit for a connection if packets are sent over TCP; 0 if they use UDP."""
    round_trip_max: float
    """The longest time from a ping to its ack while there is no fault."""
    is_large: bool
    """Whether the pool is large enough for prefetching to be worth its cost."""
    regions: int
    capacity: int
    """The number of members that the run can ever have."""
    packet_space: int
    """The bytes of a packet that its messages can use."""
    packet_overhead: int
    ping_bytes: int
    indirect_ping_bytes: int
    ack_bytes: int
    ack_payload: int
    record_bytes: float
    records_max: int
    """The size of the largest table that a member accepts in a push/pull."""
    message_bytes: Annotated[list[float], MESSAGE_TYPES]
    """The mean size of each type of message in a compound."""
    savings: Annotated[list[float], MESSAGE_TYPES]
    """The fraction of each further message of a type that compression saves."""
    compression_overhead: int
    size_classes: Annotated[list[SizeClass], SIZE_CLASSES_MAX]
    """From the longest to the shortest."""
    size_class_count: int
    counts_members: bool
    """Whether the traffic of each member is counted in `Pool.sent_by`."""
    state_bytes: int
    keeps_updates: bool
    relays_repairs: bool
    replaces_queued: bool
    direct_above: int
    direct_queue_max: int
    update_space: int
    """The bytes of updates in one packet, if they do not share `packet_space`; otherwise 0."""
    stream_expansion: float
    """The bytes that one byte of an application's data takes on a TCP connection."""
    plain_record_bytes: float
    delay_bin_count: int
    heartbeat_period: float
    """0 without a ring."""
    entry_bytes: int
    tombstone_bytes: int
    rejoin_interval: float


@struct
class State(Struct):
    """The clock, the counters and the sizes of the tables."""

    now: float
    random: int
    samples: Annotated[list[int], SAMPLES_AHEAD]
    """The random words for the next selections of a member."""
    next_sample: int
    must_return: bool
    """Whether the caller has to enlarge a table, read the log or continue a step."""
    must_release: bool
    """Whether a stall has ended since the held packets were last looked at."""
    next_sweep: float
    event: Event
    """The event that is being handled."""
    worker: int
    """The starved member whose event that is, or `NO_MEMBER`."""
    sequence: int
    tickers: Annotated[list[Ticker], 2]
    count: int
    """The number of members that have ever started."""
    live: int
    settled_live: int
    """The number of live members that have no slot."""
    with_news: int
    boots: int
    newest_event: int
    event_savings: Annotated[list[float], 2]
    """The `Subject.savings` of the user event that the caller is sending."""
    slots: int
    slots_used: int
    slots_end: int
    """The index after the highest slot that was ever used."""
    blocks: int
    """The number of `Pool.blocks` of each member."""
    entry_space: Annotated[list[Space], MESSAGE_TYPES]
    run_space: Annotated[list[Space], MESSAGE_TYPES]
    heap_lengths: Annotated[list[int], 3]
    events_end: int
    """The index after the highest event that was ever used."""
    events_mark: int
    unused_event: int
    latest: Due
    """The event that was scheduled last, or `NO_EVENT` if one has been taken since."""
    log_length: int
    fault_count: int
    faults_until: float
    cut_ended: float
    """When a partition or a block last ended."""
    queues: Annotated[list[QueueTotals], 3]
    datagrams: int
    streams: int
    bytes: float
    parts: Annotated[list[Part], MESSAGE_TYPES]
    backlog_part: BacklogPart
    flights: Annotated[list[Flight], FLIGHTS]
    """A ring buffer, from `flights_start` to before `flights_end`."""
    flights_start: int
    flights_end: int
    flights_due: float
    """A time before which none of them arrives."""
    flight_size: int
    update_slot: int
    update_stream: int
    """The stream of the update that the caller is sending."""
    update_count: int
    update_mark: int
    key_count: int
    key_space: int
    picked: Annotated[list[int], PEERS_MAX]
    """The result of the latest random selection of members."""


@struct
class Pool(Struct):
    """The whole state. `tables.py` allocates the tables."""

    state: State
    settings: Settings
    tunings: list[Tuning]
    peers: list[Peer]
    members: list[Member]
    settled: list[Settled]
    alarms: list[Alarm]
    subjects: list[Subject]
    views: list[View]
    """`State.slots` items for each member, as in the next three tables."""
    intents: list[Intent]
    cells: list[Cell]
    more_counted: list[Int32]
    """The continuation of `View.counted`. It is empty unless suspicions need many confirmations."""
    blocks: list[Block]
    cohorts: list[Cohort]
    entries: Annotated[list[list[Entry]], MESSAGE_TYPES]
    runs: Annotated[list[list[Run]], MESSAGE_TYPES]
    sent: Annotated[list[list[Entry]], MESSAGE_TYPES]
    sent_runs: Annotated[list[list[Run]], MESSAGE_TYPES]
    in_flight: list[Entry]
    """`State.flight_size` entries for each `Flight`."""
    new_places: list[Int32]
    """Where each entry of the lane that is being compacted has moved."""
    ticks: Annotated[list[list[Tick]], 2]
    events: list[Event]
    heaps: Annotated[list[list[Due]], 3]
    parked: list[Chain]
    """For each paused member, the events that it has missed: first the inputs, then the timers."""
    log: list[Row]
    rules: list[Rules]
    rules_by_size: list[Int16]
    regions: list[Int32]
    routes: list[Int32]
    """The link for each transport, sending region and receiving region."""
    links: list[Link]
    faults: list[Fault]
    sides: list[Int8]
    """For each fault, the sides on which each member is."""
    numbers: list[float]
    carriers: list[Carrier]
    throttles: list[Throttle]
    sent_by: list[Sent]
    zones: list[Int32]
    updates: list[Update]
    newest: list[Int32]
    """The value of the newest update of each key."""
    held: list[Int32]
    """`State.key_space` items for each member, as in the next table."""
    queued_at: list[Int32]
    """The place in the member's lane at which it has last queued an update with that key."""
    missing: list[int]
    """The deliveries that each stream still expects."""
    delay_bins: list[float]
    delays: list[int]
    """For each stream, the number of deliveries in each of those bins."""
    abandoned: list[int]
    """Likewise, the deliveries whose member has stopped, by how long it had waited."""
