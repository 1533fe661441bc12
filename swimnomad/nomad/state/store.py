"""The state store, which holds the tables of the replicated state.

Writes go through `apply`, which is deterministic. Nothing here awaits, so the state never changes
between two awaits of a reader.

Source: nomad v1.0.4, nomad/state/state_store.go; nomad/fsm.go.
"""

from collections.abc import Callable, Iterator, Mapping
from typing import Any, Final

import msgspec

from swimnomad.nomad.api.acl import Policy, Token
from swimnomad.nomad.api.fields import NANOSECONDS
from swimnomad.nomad.api.nodes import Node, NodeEvent
from swimnomad.nomad.api.operators import AutopilotConfig, PreemptionConfig, SchedulerConfig
from swimnomad.nomad.interfaces.identifiers import key_of, uuid_problem
from swimnomad.nomad.state import commands
from swimnomad.nomad.state.changes import RecentChanges
from swimnomad.nomad.state.limits import node_problem, policy_problem, token_problem
from swimnomad.nomad.state.records import (
    DOWN,
    ELIGIBLE,
    INELIGIBLE,
    KEYS_MAX,
    NODE_STATUSES,
    NODES_MAX,
    POLICIES_MAX,
    TOKENS_MAX,
    ClusterId,
    KeyringRecord,
    with_drain,
    with_event,
)
from swimnomad.nomad.state.snapshot import Image, LaterTables, LoadedState, read_image, write_image
from swimnomad.nomad.state.tables import Listener, Records, Table
from swimnomad.nomad.state.work import TABLE_OF, Deduplicator, WorkTables, stamped

WRONG_SECRET = "node secret ID does not match. Not registering node."
NODE_NOT_FOUND = "node not found"

_FIRST_SCHEDULER: Final = SchedulerConfig(
    scheduler_algorithm="binpack",
    preemption_config=PreemptionConfig(system_scheduler_enabled=True),
    create_index=1,
    modify_index=1,
)


class StateStore:
    """One server's tables, built from the Raft log or a snapshot.

    Attributes:
        scheduler: The scheduler configuration.
        work: The tables of fake jobs. Read-only for callers.
        changes: The most recent changes. Read-only for callers.
        decode: Decodes the data of a log entry.
    """

    def __init__(self, decode: commands.Decode = commands.decode_command) -> None:
        self.decode = decode
        self._nodes: Records[Node] = Records()
        self._policies: Records[Policy] = Records()
        self._tokens: Records[Token] = Records()
        self._accessors: dict[str, str] = {}  # key of the secret -> key of the accessor
        self._autopilot: AutopilotConfig | None = None
        self._cluster: ClusterId | None = None
        self._keyring: KeyringRecord | None = None
        self.scheduler = _FIRST_SCHEDULER
        self.work = WorkTables()
        self.changes = RecentChanges()
        self._indexes: dict[Table, int] = {}
        self._last_index = 0
        self._listeners: list[Listener] = []
        self._appliers: Mapping[type[commands.Command], Callable[[Any, int], commands.Outcome]] = {
            commands.RegisterNode: self._register_node,
            commands.DeregisterNodes: self._deregister_nodes,
            commands.SetNodeStatus: self._set_node_status,
            commands.SetNodeDrain: self._set_drain,
            commands.SetNodeEligibility: self._set_eligibility,
            commands.SetSchedulerConfig: self._set_scheduler,
            commands.ChangeWork: self._change_work,
            commands.UpsertPolicies: self._upsert_policies,
            commands.DeletePolicies: self._delete_policies,
            commands.UpsertTokens: self._upsert_tokens,
            commands.UpsertExpiringTokens: self._upsert_tokens,
            commands.DeleteTokens: self._delete_tokens,
            commands.BootstrapAcl: self._bootstrap_acl,
            commands.SetAutopilot: self._set_autopilot,
            commands.SetClusterId: self._set_cluster,
            commands.SetKeyring: self._set_keyring,
        }
        self._changed: list[Table] = []

    # --- writing ------------------------------------------------------------------------------

    def apply(self, index: int, data: bytes) -> commands.Outcome:
        """Apply a committed command.

        Args:
            index: The entry's index, which must be greater than all earlier ones.
            data: The entry's data.

        Returns:
            The result for the proposer.

        Raises:
            BadCommand: The data is not a valid command. The state is unchanged.
        """
        assert index > self._last_index, f"entry {index} after {self._last_index}"
        command = self.decode(data)
        self._last_index = index
        if command is None:
            return commands.Unchanged()
        outcome = self._appliers[type(command)](command, index)
        if self._changed:
            changed, self._changed = tuple(self._changed), []
            for table in changed:
                self._indexes[table] = index
            self._notify(changed)
        return outcome

    def snapshot(self) -> bytes:
        """Encode the whole state. Equal states produce identical bytes."""
        return self.capture()()

    def capture(self) -> Callable[[], bytes]:
        """Capture the current state; return a thread-safe function that encodes it."""
        image = Image(
            last_index=self._last_index,
            indexes={},
            nodes=tuple(self._nodes),
            policies=tuple(self._policies),
            autopilot=self._autopilot,
            cluster=self._cluster,
            keyring=self._keyring,
        )
        tokens, work = tuple(self._tokens), self.work.snapshot()
        scheduler, indexes = self.scheduler, dict(self._indexes)

        def encode() -> bytes:
            complete = msgspec.structs.replace(
                image,
                tokens=tuple(one for one in tokens if not one.expiration_time_ns),
                expiring_tokens=tuple(one for one in tokens if one.expiration_time_ns),
                later=LaterTables(scheduler=scheduler, work=work.records()),
            )
            return write_image(complete.with_indexes(indexes))

        return encode

    def restore(self, data: bytes) -> None:
        """Replace the whole state with a snapshot.

        Raises:
            DamagedSnapshot: The data is not a valid snapshot. The state is unchanged.
        """
        self.adopt(self.read(data))

    def read(self, data: bytes) -> LoadedState:
        """Decode a snapshot for `adopt`. This is slow, but pure and thread-safe.

        Raises:
            DamagedSnapshot: The data is not a valid snapshot.
        """
        return LoadedState(read_image(data))

    def adopt(self, loaded: LoadedState) -> None:
        """Replace the whole state; the store takes ownership of the tables."""
        image = loaded.image
        self._nodes = loaded.nodes
        self._policies = loaded.policies
        self._tokens = loaded.tokens
        self._accessors = loaded.accessors
        self._autopilot = image.autopilot
        self._cluster = image.cluster
        self._keyring = image.keyring
        self._indexes = {Table(name): index for name, index in image.all_indexes.items()}
        later = image.later or LaterTables()
        self.scheduler = later.scheduler or _FIRST_SCHEDULER
        self.work = loaded.work
        self.changes.reset(image.last_index)
        self._last_index = image.last_index
        self._notify(tuple(Table))

    def subscribe(self, listener: Listener) -> Callable[[], None]:
        """Call `listener` after every change; return a function that unsubscribes it."""
        self._listeners.append(listener)

        def unsubscribe() -> None:
            if listener in self._listeners:
                self._listeners.remove(listener)

        return unsubscribe

    def _notify(self, tables: tuple[Table, ...]) -> None:
        for listener in tuple(self._listeners):
            listener(tables)

    def _write(self, index: int, *tables: Table) -> commands.Written:
        self._changed += tables
        return commands.Written(index)

    # --- reading ------------------------------------------------------------------------------

    @property
    def last_index(self) -> int:
        """The index of the last applied entry."""
        return self._last_index

    def index_of(self, *tables: Table) -> int:
        """Return the index of the last write to any of these tables, or 0 if there is none."""
        return max((self._indexes.get(table, 0) for table in tables), default=0)

    def node(self, node_id: str) -> Node | None:
        """Return the node with this ID, which must be a UUID."""
        return self._nodes.get(key_of(node_id))

    def nodes(self, prefix: str = "") -> Iterator[Node]:
        """Return the nodes with this ID prefix, sorted by ID."""
        return self._nodes.beginning_with(key_of(prefix)) if prefix else iter(self._nodes)

    @property
    def node_count(self) -> int:
        """The number of registered nodes, in any status."""
        return len(self._nodes)

    def policy(self, name: str) -> Policy | None:
        """Return the policy with this name, if any."""
        return self._policies.get(name)

    def policies(self, prefix: str = "") -> Iterator[Policy]:
        """Return the policies with this prefix, sorted by name."""
        return self._policies.beginning_with(prefix)

    def token(self, accessor_id: str) -> Token | None:
        """Return the token with this accessor ID, if any."""
        return self._tokens.get(key_of(accessor_id))

    def token_of_secret(self, secret_id: str) -> Token | None:
        """Return the token with this secret ID, if any."""
        accessor = self._accessors.get(key_of(secret_id))
        return None if accessor is None else self._tokens.get(accessor)

    def tokens(self, prefix: str = "") -> Iterator[Token]:
        """Return the tokens with this accessor ID prefix, sorted by accessor ID."""
        return self._tokens.beginning_with(key_of(prefix))

    @property
    def bootstrap_index(self) -> int:
        """The index of the last ACL bootstrap, or 0 if there has been none."""
        return self.index_of(Table.BOOTSTRAP)

    @property
    def autopilot(self) -> AutopilotConfig | None:
        """The autopilot configuration; None before the first leader has stored it."""
        return self._autopilot

    @property
    def cluster(self) -> ClusterId | None:
        """The cluster ID, or None until the first leader has set it."""
        return self._cluster

    @property
    def keyring(self) -> KeyringRecord | None:
        """The recorded fingerprints of the installed gossip keys, if any."""
        return self._keyring

    # --- nodes --------------------------------------------------------------------------------

    def _register_node(self, command: commands.RegisterNode, index: int) -> commands.Outcome:
        node = command.node
        if problem := node_problem(node):
            return commands.Refused(problem)
        key = key_of(node.id)
        known = self._nodes.get(key)
        time = NodeEvent("Node registered", node.status_updated_at * NANOSECONDS)
        if known is None:
            if len(self._nodes) >= NODES_MAX:
                return commands.Refused(f"no more than {NODES_MAX} nodes are allowed")
            node = msgspec.structs.replace(
                node,
                eligibility=node.eligibility or ELIGIBLE,
                events=(),
                create_index=index,
                modify_index=index,
            )
            node = with_event(node, time)
        else:
            if known.secret_id != node.secret_id:
                return commands.Refused(WRONG_SECRET)
            # A registration must not override the drain and eligibility that operators set.
            node = msgspec.structs.replace(
                with_drain(node, known.details.get("DrainStrategy")),
                eligibility=known.eligibility,
                drain=known.drain,
                events=known.events,
                create_index=known.create_index,
                modify_index=index,
            )
            if known.status == DOWN and node.status != DOWN:
                node = with_event(node, msgspec.structs.replace(time, message="Node re-registered"))
        self._nodes.put(key, node)
        self.changes.add(index, "NodeRegistration", node)
        return self._write(index, Table.NODES)

    def _deregister_nodes(self, command: commands.DeregisterNodes, index: int) -> commands.Outcome:
        keys = dict.fromkeys(map(key_of, command.node_ids))
        if not keys or any(key not in self._nodes for key in keys):
            return commands.Refused(NODE_NOT_FOUND)
        self.changes.add(index, "NodeDeregistration", *self._nodes.remove(keys))
        return self._write(index, Table.NODES)

    def _set_node_status(self, command: commands.SetNodeStatus, index: int) -> commands.Outcome:
        node = self.node(command.node_id)
        if node is None:
            return commands.Refused(NODE_NOT_FOUND)
        if command.status not in NODE_STATUSES:
            return commands.Refused("invalid status for node")
        node = msgspec.structs.replace(node, status=command.status)
        return self._update_node(node, command, index, "NodeStreamEvent")

    def _set_drain(self, command: commands.SetNodeDrain, index: int) -> commands.Outcome:
        node, strategy = self.node(command.node_id), command.strategy
        if node is None:
            return commands.Refused(NODE_NOT_FOUND)
        node = with_drain(node, strategy and strategy.as_detail())
        if strategy or command.mark_eligible:
            node = msgspec.structs.replace(node, eligibility=INELIGIBLE if strategy else ELIGIBLE)
        return self._update_node(node, command, index, "NodeDrain")

    def _set_eligibility(
        self, command: commands.SetNodeEligibility, index: int
    ) -> commands.Outcome:
        node = self.node(command.node_id)
        if node is None:
            return commands.Refused(NODE_NOT_FOUND)
        if node.drain and command.is_eligible:
            return commands.Refused(
                "can not set node's scheduling eligibility to eligible while it is draining"
            )
        eligibility = ELIGIBLE if command.is_eligible else INELIGIBLE
        if node.eligibility == eligibility:
            return commands.Unchanged()
        node = msgspec.structs.replace(node, eligibility=eligibility)
        return self._update_node(node, command, index, "NodeDrain")  # Nomad 1.0.4's event type

    def _update_node(
        self,
        node: Node,
        command: commands.SetNodeStatus | commands.SetNodeDrain | commands.SetNodeEligibility,
        index: int,
        event_type: str,
    ) -> commands.Written:
        node = msgspec.structs.replace(node, status_updated_at=command.time, modify_index=index)
        if command.event is not None:
            node = with_event(node, msgspec.structs.replace(command.event, create_index=index))
        self._nodes.put(key_of(node.id), node)
        self.changes.add(index, event_type, node)
        return self._write(index, Table.NODES)

    # --- ACL ----------------------------------------------------------------------------------

    def _upsert_policies(self, command: commands.UpsertPolicies, index: int) -> commands.Outcome:
        policies = {policy.name: policy for policy in command.policies}
        for policy in policies.values():
            if problem := policy_problem(policy):
                return commands.Refused(problem, 400)
        new = sum(name not in self._policies for name in policies)
        if len(self._policies) + new > POLICIES_MAX:
            return commands.Refused(f"no more than {POLICIES_MAX} policies are allowed", 400)
        for policy in policies.values():
            known = self._policies.get(policy.name)
            created = index if known is None else known.create_index
            policy = msgspec.structs.replace(
                policy.hashed(), create_index=created, modify_index=index
            )
            self._policies.put(policy.name, policy)
        self.changes.add(index, "ACLPolicyUpserted", *map(self._policies.get, policies))
        return self._write(index, Table.POLICIES) if policies else commands.Unchanged()

    def _delete_policies(self, command: commands.DeletePolicies, index: int) -> commands.Outcome:
        self.changes.add(index, "ACLPolicyDeleted", *self._policies.remove(command.names))
        return self._write(index, Table.POLICIES)

    def _upsert_tokens(self, command: commands.UpsertTokens, index: int) -> commands.Outcome:
        tokens = {key_of(token.accessor_id): token for token in command.tokens}
        secrets: dict[str, str] = {}
        for key, token in tokens.items():
            if problem := token_problem(token):
                return commands.Refused(problem, 400)
            secret = key_of(self._kept(key, token).secret_id)
            # Secrets must be unique, or one token would shadow another.
            if self._accessors.get(secret, key) != key or secrets.setdefault(secret, key) != key:
                return commands.Refused("the secret ID is already used by another token", 400)
        new = sum(key not in self._tokens for key in tokens)
        if len(self._tokens) + new > TOKENS_MAX:
            return commands.Refused(f"no more than {TOKENS_MAX} tokens are allowed", 400)
        if not tokens:
            return commands.Unchanged()
        written = [self._put_token(key, token, index) for key, token in tokens.items()]
        self.changes.add(index, "ACLTokenUpserted", *written)
        self._write(index, Table.TOKENS)
        return commands.Written(index, tuple(written))

    def _kept(self, key: str, token: Token) -> Token:
        """Return the token with the immutable fields of the stored token, if there is one."""
        known = self._tokens.get(key)
        if known is None:
            return token
        return msgspec.structs.replace(
            token,
            secret_id=known.secret_id,
            create_time_ns=known.create_time_ns,
            expiration_time_ns=known.expiration_time_ns,
            expiration_ttl=known.expiration_ttl,
            create_index=known.create_index,
        )

    def _put_token(self, key: str, token: Token, index: int) -> Token:
        token = self._kept(key, msgspec.structs.replace(token, create_index=index))
        token = msgspec.structs.replace(token.hashed(), modify_index=index)
        self._tokens.put(key, token)
        self._accessors[key_of(token.secret_id)] = key
        return token

    def _delete_tokens(self, command: commands.DeleteTokens, index: int) -> commands.Outcome:
        deleted = self._tokens.remove(map(key_of, command.accessor_ids))
        self.changes.add(index, "ACLTokenDeleted", *deleted)
        for token in deleted:
            del self._accessors[key_of(token.secret_id)]
        return self._write(index, Table.TOKENS)

    def _bootstrap_acl(self, command: commands.BootstrapAcl, index: int) -> commands.Outcome:
        done = self.bootstrap_index
        if done and not command.reset_index:
            return commands.Refused(f"ACL bootstrap already done (reset index: {done})", 400)
        if done and command.reset_index != done:
            return commands.Refused(
                f"Invalid bootstrap reset index (specified {command.reset_index}, "
                f"reset index: {done})",
                400,
            )
        outcome = self._upsert_tokens(commands.UpsertTokens((command.token,)), index)
        if isinstance(outcome, commands.Written):
            self._write(index, Table.BOOTSTRAP)
        return outcome

    # --- the rest -----------------------------------------------------------------------------

    def _set_autopilot(self, command: commands.SetAutopilot, index: int) -> commands.Outcome:
        known = self._autopilot
        if command.initial and known is not None:
            return commands.Unchanged()
        if command.cas and (known is None or known.modify_index != command.config.modify_index):
            return commands.Unchanged()
        self._autopilot = msgspec.structs.replace(
            command.config,
            create_index=index if known is None else known.create_index,
            modify_index=index,
        )
        return self._write(index, Table.AUTOPILOT)

    def _set_scheduler(self, command: commands.SetSchedulerConfig, index: int) -> commands.Outcome:
        known = self.scheduler
        if command.cas and known.modify_index != command.config.modify_index:
            return commands.Unchanged()
        self.scheduler = msgspec.structs.replace(
            command.config, create_index=known.create_index, modify_index=index
        )
        return self._write(index, Table.SCHEDULER)

    def _change_work(self, command: commands.ChangeWork, index: int) -> commands.Outcome:
        if command.revision != self.work.revision(command.job_id):
            return commands.Unchanged()
        share = Deduplicator().share
        written = [share(stamped(record, index)) for record in command.written]
        removed = self.work.change(written, command.removed)
        tables = {TABLE_OF[type(record)] for record in (*written, *removed)}
        self.changes.add(index, command.event_type, *written)
        return self._write(index, *sorted(tables))

    def _set_cluster(self, command: commands.SetClusterId, index: int) -> commands.Outcome:
        if self._cluster is not None:
            return commands.Unchanged()
        if problem := uuid_problem(command.cluster.id):
            return commands.Refused(f"invalid cluster ID: {problem}")
        self._cluster = command.cluster
        return self._write(index, Table.CLUSTER)

    def _set_keyring(self, command: commands.SetKeyring, index: int) -> commands.Outcome:
        keyring, known = command.keyring, self._keyring
        if len(keyring.fingerprints) > KEYS_MAX:
            return commands.Refused(f"no more than {KEYS_MAX} keys are allowed")
        self._keyring = msgspec.structs.replace(
            keyring,
            create_index=index if known is None else known.create_index,
            modify_index=index,
        )
        return self._write(index, Table.KEYRING)
