// The selected node: its health, its suspicions, its member list, messages and log.

import { html } from "./draw.js";
import { conditionAt, visible } from "./record.js";
import { ask } from "./server.js";
import { clock, count, span } from "./words.js";

const EVERY = 500; // ms between polls
const ORDER = ["suspect", "failed", "left", "none", "alive"];

export class NodeDetails {
  constructor(world, selection, place) {
    Object.assign(this, { world, selection, place });
    this.title = html("h2", {});
    this.facts = html("p", { class: "faint" });
    this.link = html("a", { target: "_blank", rel: "noreferrer" });
    this.api = html("p", { class: "faint api", hidden: true }, "Agent API: ", this.link);
    this.suspicions = html("div", { class: "suspicions" });
    this.rows = html("tbody", {});
    this.log = html("ol", { class: "events" });
    this.messages = html("ol", { class: "events messages" });
    this.traffic = html(
      "details",
      { open: true, hidden: true },
      html("summary", {}, "Latest messages"),
      this.messages,
    );
    const head = ["Member", "Status", "Incarnation", "Since"].map((words) =>
      html("th", { scope: "col" }, words),
    );
    const thead = html("thead", {}, html("tr", {}, head));
    this.table = html("table", { "aria-label": "Member list" }, thead, this.rows);
    place.tabIndex = 0; // Make the scrollable panel reachable by keyboard.
    place.append(
      this.title,
      this.facts,
      this.api,
      this.suspicions,
      this.traffic,
      this.table,
      html("details", {}, html("summary", {}, "Log"), this.log),
    );
    selection.changed.push(() => this.look());
    world.on("begin", () => this.look());
    world.on("lines", () => this.lookSoon());
    world.on("pace", () => this.lookSoon());
  }

  node() {
    const [number] = this.selection.numbers;
    return this.selection.numbers.size === 1 ? this.world.run.nodes[number] : undefined;
  }

  lookSoon() {
    if (this.next || !this.node() || this.seen === this.moment()) return;
    this.next = setTimeout(() => this.look(), EVERY);
  }

  moment() {
    return `${this.world.number} ${this.world.now}`;
  }

  async look() {
    clearTimeout(this.next);
    this.next = null;
    const node = this.node();
    this.place.hidden = !node;
    if (!node || this.isAsking) return;
    this.isAsking = true;
    this.title.textContent = `${node.short}: ${conditionAt(node, this.world.now)}`;
    this.seen = this.moment();
    try {
      const found = await ask(`/api/node/${encodeURIComponent(node.name)}`);
      if (node === this.node()) this.show(found);
    } catch (error) {
      this.facts.textContent = visible(error.message);
      for (const part of [this.suspicions, this.rows, this.log]) part.replaceChildren();
      this.traffic.hidden = this.api.hidden = true;
    }
    this.isAsking = false;
    if (this.node() && node !== this.node()) this.look(); // The selection has changed.
  }

  show({ life, table, suspicions, health, queues, ltime, log, messages, url }) {
    const facts = [
      [health, (score) => `health score ${score}`],
      [queues, describeQueues],
      [ltime, (time) => `Lamport time ${time}`],
    ];
    this.facts.textContent =
      facts
        .filter(([value]) => value !== null && value !== undefined)
        .map(([value, say]) => say(value))
        .join(" · ") || describeProcess(life, Boolean(messages), table.length > 0);
    this.api.hidden = !url;
    // Replacing the text would clear a selection while the user copies it.
    if (url && url !== this.link.textContent) this.link.href = this.link.textContent = url;
    this.traffic.hidden = !messages?.length;
    this.messages.replaceChildren(...(messages ?? []).toReversed().map(showMessage));
    this.suspicions.replaceChildren(...suspicions.map(showSuspicion));
    // List members that are not alive first, since only a few rows fit.
    const rank = ({ status }) => ORDER.indexOf(status);
    const members = table.toSorted((a, b) => rank(a) - rank(b) || b.incarnation - a.incarnation);
    this.table.hidden = !members.length;
    this.rows.replaceChildren(...members.map(showMember));
    this.log.replaceChildren(
      ...[...log].reverse().map(([at, words]) => {
        const time = html("time", {}, clock(at, 1));
        return html("li", {}, time, html("span", {}, visible(words)));
      }),
    );
  }
}

function describeQueues(depths) {
  const busy = Object.entries(depths).filter(([, depth]) => depth);
  const texts = busy.map(([kind, depth]) => count(depth, kind.slice(0, -1)));
  if (texts.length) return `${texts.join(", ")} queued`;
  const kinds = Object.keys(depths);
  return kinds.length > 1 ? "nothing queued" : `no ${kinds[0]} queued`;
}

/** Describe a node that reports no figures of swimnomad's gossip. */
function describeProcess(life, hasApp, hasList) {
  if (life === "paused") return "The process is paused.";
  if (life !== "running") return "The process is not running.";
  if (hasList) return "The process reports only its member list.";
  return hasApp ? "The application is running, and lists no peers." : "The process lists no peers.";
}

function showMessage([sent, source, target, transport, arrived, bytes, text]) {
  return html(
    "li",
    {},
    html("time", {}, clock(sent, 2)),
    html(
      "span",
      {},
      `${visible(source)} → ${visible(target)}, ${transport.toUpperCase()}, ${bytes} B`,
      arrived === null && html("b", { class: "bad" }, ", lost"),
      html("code", {}, visible(text)),
    ),
  );
}

function showSuspicion({ name, accuser, confirmations, seconds_left: left }) {
  const by = accuser ? `, accused by ${visible(accuser)}` : "";
  const confirmed = confirmations ? `, ${count(confirmations, "confirmation")}` : "";
  return html(
    "p",
    {},
    html("i", { class: "seen-suspect" }),
    `suspects ${visible(name)}${by}${confirmed}: `,
    html("b", {}, `times out in ${span(Math.max(left ?? 0, 0))}`),
  );
}

function showMember({ name, status, incarnation, since }) {
  const mark = html("i", { class: `seen-${status}` });
  return html(
    "tr",
    {},
    html("td", {}, visible(name)),
    html("td", {}, mark, visible(status)),
    html("td", {}, visible(incarnation ?? "–")),
    html("td", {}, typeof since === "number" ? clock(since, 1) : ""),
  );
}
