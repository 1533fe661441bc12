// The top of the page: the outcome of the checks, the opening sentences, and the main figures.

import { namesOf } from "./incidents.js";
import { nameOf, visible } from "./record.js";
import { clock, count, duration, durationRange, listed } from "./words.js";

/** Return the outcome of the checks as { status, text }, or null if there is none. */
export function outcome(run) {
  const failed = run.checks.filter(({ held }) => !held);
  if (failed.length) {
    const names = listed([...new Set(failed.map(({ name }) => name))]);
    return {
      status: "FAIL",
      text: `${failed.length} of ${count(run.checks.length, "check")} failed: ${names}`,
    };
  }
  if (run.isCutOff) return { status: "INCOMPLETE", text: `the record stops at ${clock(run.end)}` };
  if (!run.checks.length) return null;
  return { status: "PASS", text: `${count(run.checks.length, "check")} passed` };
}

/** Return the main figures as [name, value] pairs. Those of the result take precedence. */
export function figures(run, flaps, episodes) {
  const { result } = run;
  const calls = episodes.reduce((sum, one) => sum + one.closeCalls, 0);
  const time = (seconds) => (typeof seconds === "number" ? duration(seconds) : null);
  return [
    ["Flaps", result?.flaps ?? flaps.filter((one) => !one.isAcrossPartition).length],
    ["False positives", result?.false_positives],
    ["Close calls", result?.close_calls ?? (result && !calls ? null : calls)],
    ["Leader changes", result?.leader_changes],
    ["Longest without a leader", time(result?.leaderless_s)],
    ["Longest write outage", time(result?.write_outage_s)],
    ["Failed members at the end", result?.failed_members],
  ].filter(([, value]) => value !== undefined && value !== null);
}

/**
 * Return the sentences for a record without a headline. If it has no summary either (`swimnomad
 * record`, or an interrupted run), build a short one from its events.
 */
export function summary(run, incidents, flaps) {
  if (run.result?.summary?.length) return run.result.summary.map(visible);
  if (!run.nodes.length) return ["The record contains no events."];
  return [
    describeFaults(incidents),
    describeDetection(incidents),
    describeFlaps(flaps),
    describeUnfollowed(run),
    describeRecovery(incidents),
    ...describeLeaders(run),
  ].filter(Boolean);
}

function describeFaults(incidents) {
  const groups = [...new Set(incidents.map(({ label }) => label))].map((label) => {
    const same = incidents.filter((one) => one.label === label);
    const nodes = namesOf([...new Set(same.flatMap((one) => one.nodes))]);
    const lengths = same.filter((one) => one.isOver).map(({ from, to }) => to - from);
    const length = lengths.some(Boolean) ? ` for ${durationRange(lengths)}` : "";
    return `${nodes} (${label}${length}${same.length > 1 ? `, ${same.length} times` : ""})`;
  });
  return groups.length ? `Affected nodes: ${groups.join("; ")}.` : "";
}

function describeDetection(incidents) {
  const killed = incidents.filter(({ state }) => state === "killed");
  const times = killed.flatMap(({ effect }) => [...effect.failed.values()].flat());
  return times.length ? `Peers marked killed nodes failed after ${durationRange(times)}.` : "";
}

function describeFlaps(flaps) {
  const names = (some) => listed([...new Set(some.map(({ name }) => name))]);
  const own = flaps.filter(({ isAcrossPartition }) => !isAcrossPartition);
  if (own.length)
    return `${names(own)} flapped ${own.length > 1 ? `${own.length} times` : "once"}.`;
  if (flaps.length) {
    const nodes = count(new Set(flaps.map(({ name }) => name)).size, "node");
    return `Across the partition, peers marked ${nodes} failed.`;
  }
  return "No node was marked failed while it was known to be running.";
}

/** Describe the members that `swimnomad record` saw only through their peers. */
function describeUnfollowed(run) {
  const failed = run.nodes.filter(
    ({ states, doubts }) => !states.length && doubts.some((one) => one.failed),
  );
  if (!failed.length) return "";
  return `Peers marked ${namesOf(failed)} failed; the record cannot tell a crash from a flap there.`;
}

function describeRecovery(incidents) {
  const ended = incidents.filter(({ recovery }) => recovery);
  const missing = new Set(ended.flatMap(({ recovery }) => recovery.missing ?? []));
  if (missing.size) return `${namesOf([...missing])} did not return to all member lists.`;
  const times = ended.map(({ to, recovery }) => recovery.at - to);
  return times.length
    ? `Member lists recovered ${durationRange(times)} after the fault ended.`
    : "";
}

function describeLeaders(run) {
  return [...run.leaders].map(([region, terms]) => {
    const changes = terms.filter(({ state }) => state !== null).slice(1);
    if (!changes.length) return "";
    const where = run.leaders.size > 1 ? ` in region ${region}` : "";
    const { state, from, term } = changes.at(-1);
    const last = `${nameOf(run, state)} became the leader${where} at ${clock(from)}, in term ${term}`;
    return changes.length > 1 ? `After ${changes.length} elections, ${last}.` : `${last}.`;
  });
}
