// Suspicions in a run: who suspected whom, grouped into episodes for the tables and diagrams.

import { isGoneAt, lastAt } from "./record.js";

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
  addCalls(run, episodes);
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
    calls: [], // the record's close calls, the closest first
    isUncounted: false, // refuted, but the record does not say how close that was
  };
}

/** Add each close call to its episode. Without the run's verdict, add each refuted suspicion. */
function addCalls(run, episodes) {
  const of = new Map();
  for (const one of episodes) {
    if (!of.has(one.node.number)) of.set(one.node.number, []);
    of.get(one.node.number).push(one);
    one.isUncounted = one.refuted?.claim === "suspect" && !isCounted(run) && one.failedAt === null;
  }
  for (const suspicion of [...run.suspicions].sort((one, other) => one.left - other.left)) {
    const own = of.get(suspicion.subject) ?? [];
    const episode = lastAt(own, suspicion.at, "from") ?? own[0];
    if (!episode) continue;
    episode.isUncounted = false;
    if (suspicion.isCloseCall ?? suspicion.outcome === "refuted") episode.calls.push(suspicion);
  }
}

const isCounted = (run) => typeof run.result?.close_calls === "number";

/** Return the episodes that had close calls, the closest first. */
export function closeCalls(episodes) {
  const rank = ({ calls }) => calls[0]?.left ?? Number.MAX_VALUE;
  return episodes
    .filter((one) => one.calls.length || one.isUncounted)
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
