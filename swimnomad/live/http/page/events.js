// What an agent tells of, as sentences, the newest first.

import { html } from "./draw.js";
import { visible } from "./record.js";
import { dayAndTime } from "./times.js";
import { count, span } from "./words.js";

const SHOWN = 200;
const KEPT = 2000; // for the pages of single members

function payload(encoded) {
  if (!encoded) return "";
  const bytes = Uint8Array.from(atob(encoded), (char) => char.charCodeAt(0));
  return `: ${new TextDecoder().decode(bytes)}`;
}

const ENDINGS = {
  refuted: (left) => `refuted the suspicion with ${left} left`,
  failed: () => "did not refute the suspicion in time",
  left: () => "left while it was suspected",
};
const SENTENCES = {
  "member-joined": ({ node }) => `${node} is alive`,
  "member-failed": ({ node }) => `${node} has failed`,
  "member-left": ({ node, forced }) => `${node} ${forced ? "was forced to leave" : "has left"}`,
  "member-updated": ({ node }) => `${node} has other tags or another address`,
  "member-reaped": ({ node }) => `${node} is forgotten`,
  "node-suspected": ({ node, accuser }) => `${accuser} suspects ${node}`,
  "node-recovered": ({ node }) => `${node} is suspected no more`,
  "suspicion-ended": ({ node, outcome, left, confirmations }) =>
    `${node} ${ENDINGS[outcome]?.(span(left)) ?? outcome}, ${count(confirmations, "confirmation")}`,
  "self-refuted": ({ node, claim, accuser }) => `${node} refutes being ${claim}, said by ${accuser}`,
  "name-conflict": ({ node, existing, other }) => `${existing} and ${other} both claim to be ${node}`,
  "user-event": (event) => `event ${event.name}${payload(event.payload)}`,
  query: (event) => `query ${event.name}${payload(event.payload)}`,
  "query-replied": ({ node, name, payload: reply }) =>
    reply === null
      ? `${node} has heard query ${name}`
      : `${node} answers ${name}${payload(reply)}`,
  "keys-changed": ({ action, source, error }) =>
    `${action} asked by ${source}${error ? `: ${error}` : ""}`,
  "health-changed": ({ node, score }) => `${node} has health score ${score}`,
  "leader-changed": ({ leader, term }) =>
    leader ? `${leader} leads, term ${term}` : `nobody leads, term ${term}`,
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

/** An event in words; one that a later agent tells of, as it came. */
const sentenceOf = (event) => visible((SENTENCES[event.event] ?? JSON.stringify)(event));

const concerns = (event, name) => [event.node, event.accuser, event.leader].includes(name);

export class EventList {
  constructor(list) {
    this.list = list;
    this.events = []; // the latest, the oldest first
    this.only = ""; // the member that is shown alone
    this.quiet = "This agent tells of no events yet.";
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

  /** Show what concerns one member, or everything. */
  showOnly(name) {
    if (name === this.only) return;
    this.only = name;
    this.draw();
  }

  /** What is said while there is nothing to tell. */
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
