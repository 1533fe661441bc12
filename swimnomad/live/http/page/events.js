// The agent's events as sentences, newest first.

import { html } from "./draw.js";
import { visible } from "./record.js";
import { dayAndTime } from "./times.js";
import { count, span } from "./words.js";

const SHOWN = 200;
const KEPT = 2000; // events kept for the member pages

function payload(encoded) {
  if (!encoded) return "";
  const bytes = Uint8Array.from(atob(encoded), (char) => char.charCodeAt(0));
  return `: ${new TextDecoder().decode(bytes)}`;
}

const ENDINGS = {
  refuted: (left) => `refuted the suspicion with ${span(left)} left`,
  // With time left, a dead message has ended the suspicion.
  failed: (left) =>
    left > 0
      ? `is failed because another peer's timer ran out; this agent's had ${span(left)} left`
      : "did not refute the suspicion before this agent's timer ran out",
  left: () => "left while it was suspected",
};
const SENTENCES = {
  "member-joined": ({ node }) => `${node} is alive`,
  "member-failed": ({ node }) => `${node} was marked failed`,
  "member-left": ({ node, forced }) => `${node} ${forced ? "was forced to leave" : "has left"}`,
  "member-updated": ({ node }) => `${node} changed its tags or address`,
  "member-reaped": ({ node }) => `${node} was reaped`,
  "node-suspected": ({ node, accuser }) => `${accuser} suspects ${node}`,
  "node-recovered": ({ node }) => `${node} is no longer suspected`,
  "suspicion-ended": ({ node, outcome, left, confirmations }) =>
    `${node} ${ENDINGS[outcome]?.(left) ?? outcome}, ${count(confirmations, "confirmation")}`,
  "self-refuted": ({ node, claim, accuser }) =>
    accuser === node // A member list names no accuser.
      ? `${node} corrects its entry in a peer's list`
      : `${node} refutes ${accuser}'s ${claim} message`,
  "name-conflict": ({ node, existing, other }) => `${existing} and ${other} both claim to be ${node}`,
  "user-event": (event) => `event ${event.name}${payload(event.payload)}`,
  query: (event) => `query ${event.name}${payload(event.payload)}`,
  "query-replied": ({ node, name, payload: reply }) =>
    reply === null
      ? `${node} received query ${name}`
      : `${node} replied to ${name}${payload(reply)}`,
  "keys-changed": ({ action, source, error }) =>
    `${action} requested by ${source}${error ? `: ${error}` : ""}`,
  "health-changed": ({ node, score }) => `${node} has health score ${score}`,
  "leader-changed": ({ leader, term }) =>
    leader ? `${leader} is the leader, term ${term}` : `no leader, term ${term}`,
  "events-lost": ({ count: lost }) => `${count(lost, "event")} lost: this page was too slow`,
};

const MARKS = {
  "member-joined": "is-running",
  "member-failed": "seen-failed",
  "member-left": "seen-left",
  "node-suspected": "seen-suspect",
  "node-recovered": "is-running",
  "leader-changed": "leads",
};

/** Describe an event. Unknown kinds from a newer agent are shown as received. */
const sentenceOf = (event) => visible((SENTENCES[event.event] ?? JSON.stringify)(event));

const concerns = (event, name) => [event.node, event.accuser, event.leader].includes(name);

export class EventList {
  constructor(list) {
    this.list = list;
    this.events = []; // recent events, oldest first
    this.only = ""; // the selected member, if any
    this.quiet = "No events yet.";
    this.draw();
  }

  add(event) {
    this.events.push(event);
    if (this.events.length > KEPT) this.events.shift();
    if (this.only && !concerns(event, this.only)) return;
    this.list.querySelector(".faint")?.remove();
    this.list.prepend(makeItem(event));
    if (this.list.children.length > SHOWN) this.list.lastChild.remove();
  }

  /** Show the events of one member, or all events. */
  showOnly(name) {
    if (name === this.only) return;
    this.only = name;
    this.draw();
  }

  /** Set the text that is shown while there are no events. */
  tellQuiet(words) {
    this.quiet = words;
    const shown = this.list.querySelector(".faint");
    if (shown) shown.textContent = visible(words);
  }

  draw() {
    const found = this.events.filter((event) => !this.only || concerns(event, this.only));
    const items = found.slice(-SHOWN).reverse().map(makeItem);
    const quiet = html("li", { class: "faint" }, visible(this.quiet));
    this.list.replaceChildren(...(items.length ? items : [quiet]));
  }
}

function makeItem(event) {
  const time = html("time", {}, dayAndTime(event.time, 3));
  const mark = html("i", { class: MARKS[event.event] ?? "seen-none" });
  return html("li", {}, time, mark, sentenceOf(event));
}
