// Notable events as sentences; the buttons beside the time slider jump between them.

import { withoutCode } from "./draw.js";
import { isInitialLeader, nameOf, visible } from "./record.js";
import { duration, listed, refutation } from "./words.js";

const MOST = 2000;

/** Return the notable events of a run in chronological order: [{ at, text }]. */
export function findMoments(run, episodes, incidents) {
  const found = [
    ...run.steps.map(({ at, text }) => ({ at, text })),
    ...run.errors.map(({ at, node, text }) => ({
      at,
      text: node === null ? text : `${nameOf(run, node)}: ${text}`,
    })),
    ...run.checks
      .filter(({ outcome }) => outcome !== "passed")
      .map(({ at, name, outcome, measured }) => {
        const verb = outcome === "failed" ? "fails" : "is unknown";
        return { at, text: `check ${name} ${verb}: ${withoutCode(measured)}` };
      }),
    ...[...run.leaders.values()].flat().map(({ from, state, term }) => ({
      at: from,
      text: state === null ? "no leader" : leaderText(run, state, from, term),
    })),
    ...episodes.flatMap((one) => ofEpisode(run, one)),
    ...incidents
      .filter(({ recovered }) => recovered)
      .map(({ recovered }) => ({ at: recovered.to, text: visible(recovered.text) })),
    { at: run.end, text: run.isCutOff ? "the record stops" : "the run ends" },
  ];
  return gathered(found.sort((one, other) => one.at - other.at)).slice(0, MOST);
}

function leaderText(run, node, at, term) {
  const verb = isInitialLeader(run, node, at) ? "is the leader" : "is elected";
  return `${nameOf(run, node)} ${verb} in term ${term}`;
}

function ofEpisode(run, { node, from, accuser, failedAt, refuted, calls, changes }) {
  const found = [];
  if (changes[0].state === "suspect") {
    found.push({ at: from, text: `${nameOf(run, accuser)} suspects ${node.short}` });
  }
  if (failedAt !== null) found.push({ at: failedAt, text: `${node.short} is marked failed` });
  if (refuted) {
    const margin = failedAt === null && calls[0] ? ` with ${duration(calls[0].left)} left` : "";
    found.push({ at: refuted.at, text: `${node.short} ${refutation(refuted)}${margin}` });
  }
  return found;
}

/** Merge events within the same tenth of a second. */
function gathered(moments) {
  const groups = [];
  for (const { at, text } of moments) {
    const last = groups.at(-1);
    if (!last || at - last.at > 0.1) groups.push({ at, texts: [text] });
    else if (!last.texts.includes(text)) last.texts.push(text);
  }
  return groups.map(({ at, texts }) => ({ at, text: listed(texts, 4) }));
}
