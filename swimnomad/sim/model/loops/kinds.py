"""The kinds of event. Only the functions of this module depend on the order of their numbers."""

from swimnomad.sim.model.loops.structs import loop

# Gossiped messages. Each has its own lane, and two neighbours form one queue.
ALIVE_MESSAGE, ACCUSATION, LEAVE_INTENT, JOIN_INTENT, USER_EVENT = range(5)
MESSAGE_TYPES = 5

# The failure detector's packets. An `ARRIVAL` heads the events of one packet that has to wait.
PING, INDIRECT_PING, RELAYED_PING, ACK, NACK, ARRIVAL = range(5, 11)

# Input over TCP.
PUSH_PULL, STREAM_PING, STREAM_ACK, PUSHED_VIEW = range(11, 15)

# Timers.
ALARM, SUSPICION_TIMEOUT, PROBE_TICK, PROBE_TIMEOUT, PROBE_DEADLINE = range(15, 20)
RELAY_ACK, RELAY_NACK, SYN_AGAIN, LEAVE_STEP, HEARTBEAT, REJOIN_SEEDS = range(20, 26)
OWN_GOSSIP_TICK, OWN_PROBE_TICK, PRUNE_DUE, WORK = range(26, 30)

# Commands of the caller, and events of the model itself.
START, STOP, PAUSE, RESUME, LEAVE, SEND_EVENT, SWEEP, REVISIT, CONVERGE = range(30, 39)
OPEN_UPDATES, SEND_UPDATE, SEND_ENTRY, STARVE, FEED, RETUNE = range(39, 45)

# The commands that are requests to a member's process.
JOIN, ANNOUNCE_JOIN, FORCE_LEAVE, SET_TAGS = range(45, 49)


@loop
def is_claim(kind: int) -> bool:
    """Return whether a message belongs to SWIM, rather than to Serf."""
    return kind <= ACCUSATION


@loop
def is_message(kind: int) -> bool:
    """Return whether an event is the arrival of a gossiped message."""
    return kind <= USER_EVENT


@loop
def is_packet(kind: int) -> bool:
    """Return whether an event arrives over UDP."""
    return kind <= ARRIVAL


@loop
def is_input(kind: int) -> bool:
    """Return whether an event arrives from the network, unlike a timer or a command."""
    return kind < ALARM


@loop
def is_command(kind: int) -> bool:
    """Return whether an event happens whatever the state of its member's process."""
    return kind >= START


@loop
def is_request(kind: int) -> bool:
    """Return whether an event is a request to a member's process."""
    return kind >= JOIN


@loop
def queue_of(kind: int) -> int:
    """Return the queue of a message: `BROADCASTS`, `INTENTS` or `EVENTS`."""
    return kind >> 1
