"""Plays a sequence on any backend, and records how the answers of a surviving server change.

Names, addresses and the elected leader differ from run to run. An answer therefore calls each
server `victim` or `other`, and lists servers in sorted order.
"""

import random
import re

import httpx

from swimnomad import Cluster
from swimnomad.nomad.timings import AUTOPILOT_INTERVAL
from tests.interop.lifecycle.sequences import generate

POLL = 0.5
POLL_TIMEOUT = 0.3
"""Seconds after which a poll gives up. Without a leader, a server holds a request for 5 s."""
FINAL_TIMEOUT = 20.0
SETTLE = 12.0
"""Seconds after the start in which Autopilot finds all servers stable."""
NO_ANSWER = "no answer"
FINAL = "at the end: "


def _members(body, who):
    return sorted(f"{who(one['Addr'])} {one['Status']}" for one in body["Members"])


def _self(body, who):
    serf, raft = body["stats"]["serf"], body["stats"]["raft"]
    counts = [f"{key}={serf[key]}" for key in ("members", "failed", "left")]
    return [body["member"]["Status"], *counts, f"num_peers={raft['num_peers']}"]


def _health(body, who):
    return [f"{role} ok={part['ok']} {part['message']}" for role, part in body.items()]


def _addresses(body, who):
    return sorted(map(who, body or ()))


def _flags(server, *keys):
    return "".join(f" {key}" for key in keys if server[key])


def _raft(body, who):
    return sorted(
        who(one["Address"])
        + _flags(one, "Leader", "Voter")
        + (" without a name" if one["Node"] == "(unknown)" else "")
        for one in body["Servers"]
    )


def _autopilot(body, who):
    servers = sorted(
        f"{who(one['Address'])} {one['SerfStatus']}{_flags(one, 'Healthy', 'Leader', 'Voter')}"
        for one in body["Servers"] or ()
    )
    return [f"Healthy={body['Healthy']}", f"tolerates {body['FailureTolerance']}", *servers]


def _settings(body, who):
    keys = ("CleanupDeadServers", "LastContactThreshold", "ServerStabilizationTime", "MinQuorum")
    return [f"{key}={body[key]}" for key in keys]


QUESTIONS = {
    "/v1/agent/members": _members,
    "/v1/agent/self": _self,
    "/v1/agent/health": _health,
    "/v1/agent/servers": _addresses,
    "/v1/status/leader": lambda body, who: [who(body)],
    "/v1/status/leader?stale": lambda body, who: [who(body) if body else "none"],
    "/v1/status/peers": _addresses,
    "/v1/operator/raft/configuration?stale": _raft,
    "/v1/operator/autopilot/health": _autopilot,
    "/v1/operator/autopilot/configuration": _settings,
}


def ask(client, path, victims, timeout):
    """Return the status and the content of a response in one line."""

    def who(address):
        return "victim" if address.partition(":")[0] in victims else "other"

    try:
        response = client.get(path, timeout=timeout)
    except httpx.TimeoutException:
        return NO_ANSWER
    try:
        content = ", ".join(QUESTIONS[path](response.json(), who))
    except ValueError:
        content = response.text
    content = re.sub(r"\d+(\.\d+){3}(:\d+)?", "ADDRESS", content)
    return f"{response.status_code} {content}"


def _pick(cluster, roles):
    """Return the nodes with these roles, and a survivor: a follower, if one is left."""
    leader = cluster.leader
    followers = [name for name in cluster.nodes if name != leader]
    victims = [leader if role == "leader" else followers.pop() for role in roles if role != "new"]
    return victims, next(iter(followers), leader)


def _observe(cluster, witness, victims, start, seconds):
    """Return each question's answers. Each has the two times between which it appeared."""
    addresses = {cluster.node(name).address for name in victims}
    changes = {path: [] for path in QUESTIONS}
    asked_at = dict.fromkeys(QUESTIONS, 0.0)
    with cluster.http(witness) as client:
        while (now := cluster.now - start) < seconds:
            round_start = now
            for path, answers in changes.items():
                answer = ask(client, path, addresses, POLL_TIMEOUT)
                before, asked_at[path], now = asked_at[path], now, cluster.now - start
                if not answers or answers[-1][2] != answer:
                    answers.append([round(before, 1), round(now, 1), answer])
            cluster.run(max(round_start + POLL - now, POLL / 10))
        for path in QUESTIONS:
            changes[FINAL + path] = [[0.0, 0.0, ask(client, path, addresses, FINAL_TIMEOUT)]]
    return changes


def play(number, **options):
    """Play the sequence with this number on a `Cluster`, and return the answers in each phase."""
    sequence, observed, rng = generate(number), [], random.Random(options.get("seed"))
    with Cluster(sequence.servers, raft=True, **options) as cluster:
        cluster.run(SETTLE)
        for phase in sequence.phases:
            if phase.victims or phase.action in ("restart", "resume"):
                # Otherwise Autopilot's timer would have the same phase with every seed.
                cluster.run(rng.uniform(0, AUTOPILOT_INTERVAL))
            if phase.victims:
                victims, witness = _pick(cluster, phase.victims)
            if phase.action == "start":
                victims = list(cluster.start(1).nodes)
            elif phase.action == "force_leave":
                cluster.force_leave(victims, by=witness)
            else:
                # A leave takes seconds, which are observed too.
                getattr(cluster, phase.action)(victims, background=phase.action == "leave")
            observed.append(_observe(cluster, witness, victims, cluster.now, phase.seconds))
    return observed
