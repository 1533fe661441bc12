// The event log, newest first, and a one-line status of the cluster.

import { html } from "./draw.js";
import { doubtsAt, isGoneAt, isInitialLeader, nameOf, stateAt, visible } from "./record.js";
import { clock, count, listed, refutation } from "./words.js";

const MAX_ENTRIES = 200;
const BY_NAME = new Intl.Collator("en", { numeric: true });
const JUST_BEFORE = 0.0005; // s; times are rounded to milliseconds

export class EventLog {
  constructor(world, list) {
    Object.assign(this, { world, list });
    world.on("begin", () => {
      list.replaceChildren();
      this.states = new Map(); // node number -> the last state that was logged for it
    });
    world.on("lines", ({ lines }) => this.add(lines));
  }

  add(lines) {
    // The record lists a step after its immediate effects; the log shows the step first.
    const rank = ([, kind]) => (kind === "step" ? 0 : 1);
    const events = lines
      .toSorted((one, other) => one[0] - other[0] || rank(one) - rank(other))
      .flatMap(([at, kind, ...fields]) =>
        this.describe(at, kind, fields).map((event) => ({ at, ...event })),
      );
    for (const { at, style, text } of merge(events).slice(-MAX_ENTRIES)) {
      const time = html("time", {}, clock(at, 1));
      const entry = html("li", { "data-at": at }, time, html("span", { class: style }, text));
      // A step that takes time, such as a leave, is reported only when it has finished.
      // It goes below its effects, including those of the same millisecond.
      const isEffect = (other) => style === "action" && !other.querySelector(".action");
      const older = [...this.list.children].find(
        (other) => Number(other.dataset.at) <= at - (isEffect(other) ? JUST_BEFORE : 0),
      );
      this.list.insertBefore(entry, older ?? null);
    }
    while (this.list.children.length > MAX_ENTRIES) this.list.lastChild.remove();
  }

  /** Return the events in a record line. In `text`, `{}` stands for `subject`. */
  describe(at, kind, fields) {
    const { run } = this.world;
    const name = (node) => nameOf(run, node);
    switch (kind) {
      case "step":
        return [{ style: "action", text: visible(fields[2]) }];
      case "over": {
        const step = run.steps.findLast(({ id }) => id === visible(fields[0]));
        return step ? [{ style: "good", text: `fault ends: ${step.text}` }] : [];
      }
      case "life":
        return this.describeLife(at, ...fields);
      case "refutes": {
        const [node, , accuser, incarnation] = fields;
        const refuted = run.nodes[node].refutes.find((one) => one.at === at);
        const isPlain = accuser !== node || !refuted;
        const text = isPlain ? `refutes with incarnation ${incarnation}` : refutation(refuted);
        return [{ text: `${name(node)} ${text}` }];
      }
      case "leads": {
        const [node, term] = fields;
        if (node === null) return [{ style: "bad", text: "there is no leader" }];
        const verb = isInitialLeader(run, node, at) ? "is the" : "is elected";
        return [{ style: "good", text: `${name(node)} ${verb} leader (term ${term})` }];
      }
      case "log": {
        const [node, level, text] = fields;
        const style = level === "ERROR" ? "bad" : undefined;
        return [{ style, text: `${name(node)}: ${visible(text)}` }];
      }
      case "error": {
        const [node, text] = fields;
        return [{ style: "bad", text: (node === null ? "" : `${name(node)}: `) + visible(text) }];
      }
      case "sees":
        return this.describeView(at, ...fields);
      case "meets":
        return fields[1].flatMap((subject) => this.describeView(at, fields[0], subject, "alive"));
      default:
        return [];
    }
  }

  /** Steps such as `churn` change processes long after their own entry. */
  describeLife(at, number, life) {
    const node = this.world.run.nodes[number];
    const isStepItself = (step) => step.at === at && step.nodes.includes(number);
    if (at <= node.since || this.world.run.steps.some(isStepItself)) return [];
    return [{ subject: node.short, text: `{}: ${life}` }];
  }

  /** Log when the first peer sees a node's new state, and when all peers do. */
  describeView(at, observer, subject, state, _incarnation, accuser) {
    const { run } = this.world;
    const node = run.nodes[subject];
    if (!node?.doubts.length || state === "none") return [];
    const [before, now] = [doubtsAt(node, at - JUST_BEFORE), doubtsAt(node, at)];
    const event = (style, text) => [{ subject: node.short, style, text }];
    const who = nameOf(run, observer);
    const logged = this.states.get(subject);
    if (state === "alive") {
      if (!logged || isGoneAt(node, at)) return [];
      if (now.suspect + now.failed + now.left === 0) {
        this.states.delete(subject);
        return event("good", "all peers see {} alive again");
      }
      if (logged !== "failed" || now.failed >= before.failed) return [];
      this.states.set(subject, "recovering");
      return event("good", `${who} sees {} alive again`);
    }
    if (state !== "suspect" || !logged) this.states.set(subject, state);
    const style = state === "failed" && !isGoneAt(node, at) ? "bad" : null;
    const peers = run.nodes.filter((one) => one !== node && stateAt(one, at) === "running").length;
    if (peers > 1 && now[state] >= peers && before[state] < peers) {
      return event(style, `${peers === 2 ? "both" : `all ${peers}`} peers ${VERBS[state].all}`);
    }
    const isFirst = before[state] === 0 && now[state] > 0 && (accuser ?? observer) === observer;
    if (!isFirst) return [];
    return [{ ...event(style, `${who} ${VERBS[state].one}`)[0], first: `${state} ${subject}` }];
  }
}

const VERBS = {
  suspect: { one: "suspects {}", all: "suspect {}" },
  failed: { one: "marks {} failed", all: "have marked {} failed" },
  left: { one: "marks {} left", all: "have marked {} left" },
};

/** Combine events within a tenth of a second that differ only in their subject. */
function merge(events) {
  const merged = new Map();
  const firsts = new Set(); // several peers can be the first within one millisecond
  for (const event of events) {
    const time = event.at.toFixed(1);
    if (event.first && firsts.has(`${time} ${event.first}`)) continue;
    firsts.add(`${time} ${event.first}`);
    const key = `${time} ${event.text}`;
    if (!merged.has(key)) merged.set(key, { ...event, subjects: new Set() });
    merged.get(key).subjects.add(event.subject);
  }
  return [...merged.values()].map((event) => {
    const names = () => listed([...event.subjects].sort(BY_NAME.compare));
    return event.subject ? { ...event, text: event.text.replace("{}", names) } : event;
  });
}

/** Return which nodes are suspected or marked failed at a given time. */
export function describeCluster(run, at) {
  const parts = [
    ["Suspected", "suspect"],
    ["Marked failed", "failed"],
  ].map(([label, state]) => {
    const nodes = run.nodes.filter((node) => doubtsAt(node, at)[state] > 0);
    const names = nodes.length > 1 ? count(nodes.length, "node") : nodes[0]?.short;
    return names && `${label}: ${names}.`;
  });
  return parts.filter(Boolean).join(" ") || "No node is suspected.";
}
