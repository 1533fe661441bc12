// Suspicions in a run: who suspected whom, how close each came to a failure, and why.

import { isGoneAt, lastAt } from "./record.js";
import { clock, count } from "./words.js";

const RECENTLY = 10; // s after its end during which a fault can still explain a suspicion

/** Return the suspicion episodes, each from the first suspicion until all peers see it alive. */
export function findEpisodes(run) {
  const episodes = [];
  const accusations = new Map(); // subject -> first non-alive views, in chronological order
  for (const change of run.changes) {
    if (change.kind !== "sees" || change.observer === change.subject) continue;
    if (change.state !== "suspect" && change.state !== "failed") continue;
    if (!accusations.has(change.subject)) accusations.set(change.subject, []);
    accusations.get(change.subject).push(change);
  }
  for (const [subject, changes] of accusations) {
    const node = run.nodes[subject];
    for (const stretch of doubtedStretches(node, run.end)) {
      const inside = changes.filter(({ at }) => at >= stretch.from && at <= stretch.to);
      if (inside.length) episodes.push(makeEpisode(node, stretch, inside));
    }
  }
  addEndings(run, episodes);
  return episodes.sort((one, other) => one.from - other.from);
}

function doubtedStretches(node, end) {
  const found = [];
  for (const { at, suspect, failed } of node.doubts) {
    const isDoubted = suspect + failed > 0;
    const isOpen = found.length > 0 && found.at(-1).to === Infinity;
    if (isDoubted && !isOpen) found.push({ from: at, to: Infinity });
    if (!isDoubted && isOpen) found.at(-1).to = at;
  }
  return found.map(({ from, to }) => ({ from, to: Math.min(to, end) }));
}

function makeEpisode(node, { from, to }, changes) {
  const first = changes.find(({ state }) => state === "suspect") ?? changes[0];
  const failed = changes.find(({ state }) => state === "failed");
  return {
    node,
    from,
    to,
    changes, // each time a peer suspected it or marked it failed
    accuser: first.accuser ?? first.observer,
    failedAt: failed?.at ?? null,
    refuted: node.refutes.find(({ at }) => at >= from && at <= to + 1) ?? null,
    isLiving: !isGoneAt(node, from),
    closeCalls: 0, // peers whose suspicion was refuted in time
    confirmations: 0,
    left: null,
  };
}

/** Count each episode's close calls, and record the smallest remaining time. */
function addEndings(run, episodes) {
  const of = new Map();
  for (const one of episodes) {
    if (!of.has(one.node.number)) of.set(one.node.number, []);
    of.get(one.node.number).push(one);
  }
  const isReported =
    typeof run.result?.close_calls === "number" ||
    run.suspicions.some(({ outcome }) => outcome === "refuted");
  const endings = isReported ? run.suspicions : inferEndings(run);
  for (const { at, subject, confirmations, left, outcome, isCloseCall } of endings) {
    const own = of.get(subject) ?? [];
    const one = lastAt(own, at, "from") ?? own[0];
    // Only run records mark which suspicions are close calls; see scenario/facts/failures.py.
    if (!one || !(isCloseCall ?? (outcome === "refuted" && one.isLiving))) continue;
    one.closeCalls++;
    if (left !== null && left < (one.left ?? Infinity)) Object.assign(one, { left, confirmations });
  }
}

/** Find refuted suspicions in the views, for agents that do not report how a suspicion ended. */
function inferEndings(run) {
  const suspected = new Set();
  const found = [];
  for (const { kind, at, observer, subject, subjects, state = "alive" } of run.changes) {
    if (kind === "life") continue;
    for (const one of subjects ?? [subject]) {
      const pair = `${observer} ${one}`;
      if (suspected.delete(pair) && state === "alive") {
        found.push({ at, subject: one, left: null, outcome: "refuted" });
      }
      if (state === "suspect") suspected.add(pair);
    }
  }
  return found;
}

/** Return the episodes that had close calls, the closest first. */
export function closeCalls(episodes) {
  const rank = ({ left }) => left ?? Number.MAX_VALUE;
  return episodes
    .filter((one) => one.closeCalls)
    .sort((one, other) => rank(one) - rank(other) || one.from - other.from);
}

/** Find the moment of greatest disagreement; failure events weigh more than suspicions. */
export function worstMoment(run, from = 0, to = run.end) {
  const changes = run.nodes.flatMap(({ doubts }) => {
    let before = 0;
    return doubts.map(({ at, suspect, failed, left }) => {
      const now = 5 * failed + 2 * suspect + left;
      const change = now - before;
      before = now;
      return { at, change };
    });
  });
  changes.sort((one, other) => one.at - other.at);
  let [sum, most, found] = [0, 0, null];
  changes.forEach(({ at, change }, number) => {
    sum += change;
    const isLast = changes[number + 1]?.at !== at; // Skip intermediate states at the same time.
    if (!isLast || at < from || at > to || sum <= most) return;
    const until = Math.min(changes[number + 1]?.at ?? run.end, to);
    [most, found] = [sum, at + (until - at) / 3];
  });
  return found;
}

// --- causes --------------------------------------------------------------------------------------

/** Explain a suspicion by a fault on the suspect, else by one on its accuser. */
export function describeCause(run, { node, from, accuser }) {
  const own = troublesOf(node, from);
  if (own.length) return own.join("; ");
  const peer = run.nodes[accuser];
  const others = peer ? troublesOf(peer, from) : [];
  if (others.length) return `fault on the accuser: ${others.join("; ")}`;
  const lost = run.messages.filter(
    (one) => one.to === node.number && one.arrived === null && one.at <= from && one.at >= from - 3,
  );
  if (lost.length) return `${count(lost.length, "packet")} to it had just been lost`;
  const score = peer ? (lastAt(peer.health, from)?.score ?? 0) : 0;
  const health = score ? `; the accuser's health score was ${score}` : "";
  return `no injected fault; acks were late or lost${health}`;
}

/** Describe the faults of a node that were active at a time, or had recently ended. */
function troublesOf(node, at) {
  const isRecent = (from, to) => from <= at && to >= at - RECENTLY;
  const during = (words) => (one) => `${words} from ${clock(one.from)} to ${clock(one.to)}`;
  const latest = (intervals, wanted) =>
    intervals.filter(({ state, from, to }) => state === wanted && isRecent(from, to)).slice(-1);
  const faults = node.faults
    .filter((step) => isRecent(step.at, step.end))
    .slice(-2)
    .map((step) => `${step.text} (at ${clock(step.at)})`);
  return [
    ...latest(node.states, "paused").map(during(`${node.short} was paused`)),
    ...(faults.length
      ? faults
      : latest(node.cuts, true).map(during(`${node.short} was partitioned`))),
  ];
}

/** For each killed or paused node, find how long each peer took to detect it. */
export function findDetections(run, status = "failed") {
  const seen = new Map();
  for (const one of run.changes) {
    if (one.kind !== "sees" || one.state !== status || one.observer === one.subject) continue;
    if (!seen.has(one.subject)) seen.set(one.subject, []);
    seen.get(one.subject).push(one.at);
  }
  return run.nodes.flatMap((node) =>
    node.states
      .filter(({ state, from }) => (state === "killed" || state === "paused") && from > node.since)
      .map(({ state, from, to }) => ({
        node,
        state,
        from,
        after: (seen.get(node.number) ?? [])
          .filter((at) => at >= from && at <= to)
          .map((at) => at - from),
      })),
  );
}
