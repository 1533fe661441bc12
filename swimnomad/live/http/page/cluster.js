// One agent's view of its cluster. Each part is fetched separately, so that a request that waits
// for a leader does not block the others.

import { Part, ask } from "./api.js";
import { byName } from "./history.js";

const PATIENCE = 5000; // ms; the agent returns its local state immediately

export class Cluster {
  constructor(history, tell) {
    this.history = history;
    this.rights = null; // the permissions of the user's token, as reported by the agent
    this.heard = 0; // number of events received
    this.isListening = false; // past events are replayed first to seed the history
    this.pool = new Part(() => this.loadPool(), null, tell);
    this.clients = new Part(loadClients, [], tell);
    this.faults = new Part(() => ask("/v1/swimnomad/faults"), {}, tell);
  }

  allows(...rights) {
    return rights.every((right) => this.rights?.rights.includes(right));
  }

  /** Return whether the user may inject link faults on this agent. */
  get takesFaults() {
    return this.allows("agent:write") && this.rights.faults;
  }

  /** Return whether client nodes can be listed: this needs a leader or local state. */
  get knowsClients() {
    const { leader, self } = this.pool.value;
    return Boolean(leader) || Number(self.stats.raft?.applied_index) > 0;
  }

  /** Fetch every part again. */
  async refresh() {
    await this.pool.update();
    if (this.pool.error || !this.pool.value) return;
    if (this.takesFaults) this.faults.update();
    if (this.knowsClients) this.clients.update();
  }

  /** Fetch the agent's own status, its members, and their gossip and Raft state. */
  async loadPool() {
    const { heard, history } = this;
    const self = await ask("/v1/agent/self", PATIENCE);
    const isServer = "serf" in self.stats;
    const [{ Members }, leaderAddress, peers, gossip] = await Promise.all([
      ask("/v1/agent/members", PATIENCE),
      ask("/v1/status/leader?stale", PATIENCE).catch(withoutRaft("")),
      ask("/v1/status/peers?stale", PATIENCE).catch(withoutRaft(null)),
      isServer ? ask("/v1/swimnomad/gossip", PATIENCE) : null,
    ]);
    const nodes = new Map((gossip?.Nodes ?? []).map((node) => [node.Name, node]));
    const members = Members.map((member) => makeMember(member, nodes.get(member.Name)));
    const leader = serverAt(leaderAddress, members);
    for (const member of members) member.leads = member.name === leader;
    if (gossip) history.setClock(gossip.Time);
    // A response that predates an event would undo that event.
    if (heard === this.heard && (this.isListening || !isServer)) {
      history.takeMembers(members);
      history.takeLeader(leader, Number(self.stats.raft?.term));
    }
    return { self, isServer, members: members.sort(byName), leader, peers, gossip };
  }

  /** Apply an event. Leaders are identified by address. */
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
    incarnation: node?.Incarnation,
    rtt: node?.RttMs,
    accusers: suspicion?.Accusers ?? [],
    until: suspicion && performance.now() + 1000 * suspicion.Left, // ms; when the suspicion expires
  };
}

/** Return the name of the server with this RPC address, or the address if it is unknown. */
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

/** Return an error handler that gives `value` for a simulated node that only gossips. */
function withoutRaft(value) {
  return (error) => {
    if (error.status !== 501) throw error;
    return value;
  };
}
