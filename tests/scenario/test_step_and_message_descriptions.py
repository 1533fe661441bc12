"""Short descriptions of steps and messages for the report."""

import pytest

from swimnomad.base.latency import Latency
from swimnomad.features.api.steps import ApiFaultStep, RunStep
from swimnomad.features.servers.steps import (
    AwaitRaftStep,
    DiskStep,
    RecoverStep,
    RemovePeerStep,
    TransferLeadershipStep,
    WriteStep,
)
from swimnomad.features.updates.steps import BroadcastStep
from swimnomad.protocol.wire.describe import describe
from swimnomad.protocol.wire.messages import (
    Ack,
    Alive,
    Dead,
    ErrorReply,
    IndirectPing,
    Nack,
    NodeRecord,
    Ping,
    PushPull,
    Suspect,
    UserMessage,
)
from swimnomad.protocol.wire.serf_bodies import LeaveIntent, UserEvent
from swimnomad.protocol.wire.serf_messages import encode_serf
from swimnomad.scenario.backends.shared.message_texts import label_of
from swimnomad.scenario.steps import STEPS
from swimnomad.scenario.steps.base.step import TimedStep
from swimnomad.scenario.steps.boots import RestartStep, StartStep
from swimnomad.scenario.steps.links import (
    BlockStep,
    CorruptStep,
    DuplicateStep,
    HealStep,
    LatencyStep,
    LossStep,
    PartitionStep,
    ReorderStep,
    StallStep,
)
from swimnomad.scenario.steps.loops import RepeatStep, RollingStep
from swimnomad.scenario.steps.machines import SkewStep, StarveStep
from swimnomad.scenario.steps.nodes import (
    ChurnStep,
    ConflictStep,
    ForceLeaveStep,
    GracefulLeaveStep,
    JoinStep,
    KillStep,
    PauseStep,
    PruneStep,
    ReplaceStep,
    ResumeStep,
)
from swimnomad.scenario.steps.requests import (
    AnnounceStep,
    EventStep,
    FloodStep,
    KeyRotateStep,
    QueryStep,
    TagsStep,
)
from swimnomad.scenario.steps.rollout import RolloutStep

A = ("a",)
STEP_TEXTS = {
    "start": (StartStep(A, copy_of="b"), "start a with a copy of b's disk"),
    "join": (JoinStep(A), "join a to others"),
    "leave": (GracefulLeaveStep(A), "stop a gracefully"),
    "force-leave": (ForceLeaveStep(A), "force a to leave"),
    "prune": (PruneStep(A), "prune a"),
    "kill": (KillStep(A), "kill a"),
    "replace": (ReplaceStep(A, overrides={"encrypt": True}), "replace a with encrypt = true"),
    "restart": (RestartStep(A, data="empty"), "restart a with empty data"),
    "await-raft": (AwaitRaftStep("peers"), "wait for the Raft event peers"),
    "transfer-leadership": (TransferLeadershipStep(A), "transfer leadership to a"),
    "remove-peer": (RemovePeerStep(A), "remove a from Raft"),
    "recover": (RecoverStep(), "undo all faults to test the recovery"),
    "pause": (PauseStep(A), "pause a"),
    "resume": (ResumeStep(A), "resume a"),
    "starve": (StarveStep(A, lasting=9.0), "starve a of CPU (delays of 0 s to 1 s) for 9 s"),
    "partition": (PartitionStep(A, one_way=True), "partition a from the other nodes (one way)"),
    "heal": (HealStep(), "end all faults"),
    "loss": (LossStep(A, rate=0.25), "drop 25% of UDP packets (not TCP) to and from a"),
    "latency": (
        LatencyStep(A, direction="in", delay=Latency("constant", 0.2)),
        "delay packets to a by 200 ms",
    ),
    "duplicate": (DuplicateStep(A), "duplicate 10% of UDP packets to and from a"),
    "reorder": (ReorderStep(A), "reorder 10% of UDP packets to and from a"),
    "corrupt": (CorruptStep(A, direction="out"), "corrupt 10% of UDP packets from a"),
    "block": (BlockStep(A, transport="udp"), "block UDP to and from a"),
    "stall": (StallStep(5.0), "drop all packets to and from a for 5 s"),
    "skew": (SkewStep(A, jump=-3.0), "stop the clock of a for 3 s"),
    "churn": (ChurnStep(A, lasting=60.0), "kill one of a every 10 s for 60 s"),
    "broadcast": (BroadcastStep(count=2), "send 2 updates of 100 bytes"),
    "disk": (DiskStep(A, full=True), "fill the disk of a"),
    "write": (WriteStep(20), "send 20 client requests per second for 30 s"),
    "tags": (TagsStep(A), "change the tags of a"),
    "event": (EventStep("deploy"), "send event deploy from a"),
    "query": (QueryStep("uptime"), "send query uptime from a"),
    "key-rotate": (KeyRotateStep(), "rotate the gossip key via a"),
    "conflict": (ConflictStep(A), "start a second node named a"),
    "flood": (FloodStep(A), "flood a with 1000 junk packets per second for 10 s"),
    "announce": (AnnounceStep(A), "announce nonexistent servers to a"),
    "repeat": (
        RepeatStep(2, (TimedStep(KillStep(A)),)),
        "repeat 2 times: kill",
    ),
    "rolling": (RollingStep((TimedStep(KillStep(A)),)), "roll through a, 1 at a time: kill"),
    "api-fault": (
        ApiFaultStep(delay=2.0, status=503, rate=0.5, path="/v1/agent"),
        "disturb 50% of the requests for /v1/agent to a (delay of 2 s, status 503)",
    ),
    "run": (RunStep("./check.sh  1"), "run `./check.sh 1`"),
    "rollout": (RolloutStep(A), "restart a in a rollout, 1 at a time"),
}


@pytest.mark.parametrize("word", STEPS)
def test_every_step_has_a_description(word):
    args, text = STEP_TEXTS[word]
    assert TimedStep(args).word == word
    assert TimedStep(args).text(A) == text


@pytest.mark.parametrize(
    ("nodes", "text"),
    [
        ((), "kill no node"),
        (("a", "b", "c"), "kill a, b and c"),
        (tuple("abcdefg"), "kill 7 nodes"),
    ],
)
def test_description_lists_node_names_only_for_small_sets(nodes, text):
    assert TimedStep(KillStep(nodes)).text(nodes) == text


def record(name, state):
    return NodeRecord(name, 1, bytes(4), 1, None, None, state)


@pytest.mark.parametrize(
    ("message", "text"),
    [
        (Ping(7, "a.eu"), "ping a #7"),
        (IndirectPing(7, "a.eu", None, 0, True), "indirect-ping a #7"),
        (Ack(7), "ack #7"),
        (Nack(7), "nack #7"),
        (Suspect("a.eu", 2, "b.eu"), "suspect a by b (incarnation 2)"),
        (Alive("a.eu", 3, None, 0, None, None), "alive a (incarnation 3)"),
        (Dead("a.eu", 3, "b.eu"), "dead a by b (incarnation 3)"),
        (Dead("a.eu", 3, "a.eu"), "dead a (graceful leave, incarnation 3)"),
        (UserMessage(encode_serf(UserEvent(1, "deploy"))), "user event deploy"),
        (UserMessage(encode_serf(LeaveIntent(1, "a.eu"))), "user leave-intent a"),
        (UserMessage(b"\xff\xff"), "user message of 2 bytes"),
        (PushPull(False, (record("a", 0), record("b", 0))), "push-pull of 2 members"),
        (
            PushPull(False, (record("a.eu", 1), record("b", 77))),
            "push-pull of 2 members: a suspect",
        ),
        (ErrorReply("no key"), "error no key"),
    ],
)
def test_every_message_has_a_description(message, text):
    assert label_of(describe(message, lambda name: name.removesuffix(".eu"))) == text
