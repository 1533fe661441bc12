// What one agent knows of its cluster. It is asked for in parts: one that has to wait for a leader
// holds up no other.

import { Part, ask } from "./api.js";
import { byName } from "./history.js";

const PATIENCE = 5000; // ms: whatever the agent knows by itself it says at once

export class Cluster {
  constructor(history, tell) {
    this.history = history;
    this.rights = null; // what the reader's token allows, as the agent says
    this.heard = 0; // events
    this.isListening = false; // past events come first: the history begins with them
    this.pool = new Part(() => this.loadPool(), null, tell);
    this.clients = new Part(loadClients, [], tell);
    this.faults = new Part(() => ask("/v1/swimnomad/faults"), {}, tell);
  }

  allows(...rights) {
    return rights.every((right) => this.rights?.rights.includes(right));
  }

  /** Whether the reader may break links of this agent. */
  get takesFaults() {
    return this.allows("agent:write") && this.rights.faults;
  }

  /** Whether client nodes can be listed: without a leader, only from a state of its own. */
  get knowsClients() {
    const { leader, self } = this.pool.value;
    return Boolean(leader) || Number(self.stats.raft?.applied_index) > 0;
  }

  /** Learn everything anew. */
  async refresh() {
    await this.pool.update();
    if (this.pool.error || !this.pool.value) return;
    if (this.takesFaults) this.faults.update();
    if (this.knowsClients) this.clients.update();
  }

  /** The agent itself, its members, and what its gossip layer and Raft know of them. */
  async loadPool() {
    const { heard, history } = this;
    const self = await ask("/v1/agent/self", PATIENCE);
    const isServer = "serf" in self.stats;
    const [{ Members }, leaderAddress, peers, gossip] = await Promise.all([
      ask("/v1/agent/members", PATIENCE),
      ask("/v1/status/leader?stale", PATIENCE),
      ask("/v1/status/peers?stale", PATIENCE),
      isServer ? ask("/v1/swimnomad/gossip", PATIENCE) : null,
    ]);
    const nodes = new Map((gossip?.Nodes ?? []).map((node) => [node.Name, node]));
    const members = Members.map((member) => makeMember(member, nodes.get(member.Name)));
    const leader = serverAt(leaderAddress, members);
    for (const member of members) member.leads = member.name === leader;
    if (gossip) history.setClock(gossip.Time);
    // An answer that is older than an event would take the event back.
    if (heard === this.heard && (this.isListening || !isServer)) {
      history.takeMembers(members);
      history.takeLeader(leader, Number(self.stats.raft?.term));
    }
    return { self, isServer, members: members.sort(byName), leader, peers, gossip };
  }

  /** Take in what happened; a leader is named by its address. */
  hear(event) {
    this.heard++;
    if (event.event === "leader-changed" && event.leader) {
      event.leader = serverAt(event.leader, this.pool.value.members);
    }
    this.history.takeEvent(event);
  }
}

function makeMember({ Name, Status, Addr, Port, Tags }, node) {
  const suspicion = node?.Suspicion;
  return {
    name: Name,
    status: suspicion ? "suspect" : Status,
    host: Addr,
    port: Port,
    tags: Tags ?? {},
    region: Tags?.region ?? "",
    incarnation: node?.Incarnation,
    rtt: node?.RttMs,
    accusers: suspicion?.Accusers ?? [],
    until: suspicion && performance.now() + 1000 * suspicion.Left, // ms, when it counts as failed
  };
}

/** The name of the server with this address for RPC, or the address. */
function serverAt(address, members) {
  const server = members.find(({ host, tags }) =>
    [host, tags.rpc_addr].some((one) => `${one}:${tags.port}` === address));
  return server?.name ?? address;
}

async function loadClients() {
  const found = await ask("/v1/nodes?stale");
  return found.map(({ Name, Status, Address, Datacenter, ID }) => ({
    name: Name,
    status: Status,
    host: Address,
    dc: Datacenter,
    id: ID,
  })).sort(byName);
}
