// A space-time diagram of a few seconds of packets: one line per node, time running downward.

import { fit, fitName, html, line, picture, round, svg, text, textWidth } from "./draw.js";
import { columnsOf, findWindows, inCausalOrder, packetsAbout, spread, wordings } from "./packets.js";
import { isCutAt, nameOf, stateAt } from "./record.js";
import { makeTable } from "./table.js";
import { clock, count, duration, refutation } from "./words.js";

const LATE = 0.1; // s
const CHOICES = 500;
const DRAWN = 90; // maximum number of packets that stay legible
const BEFORE = 1.4; // s shown before a suspicion if its unanswered ping is unknown
const BEFORE_MOST = 15;
const AFTER = 0.25;

const sizeOf = ({ appBytes, transport }) =>
  appBytes === null ? "" : `${appBytes} B, ${transport.toUpperCase()}`;

const total = (omitted) => omitted.reduce((sum, one) => sum + one.count, 0);

/** Return a paragraph on the application's messages that were not recorded, if there are any. */
function describeOmitted({ omitted, messages }) {
  if (!omitted.length) return null;
  const recorded = messages.filter(({ appBytes }) => appBytes !== null).length;
  return html(
    "p",
    {},
    `Only ${recorded} of the application's ${recorded + total(omitted)} messages were recorded: `,
    "the first ones and, up to a limit, those around faults and failure events.",
  );
}

export class Messages {
  constructor(run, episodes) {
    this.run = run;
    this.episodes = episodes;
    this.windows = findWindows(run.messages);
    this.hasApp = run.messages.some(({ appBytes }) => appBytes !== null);
    this.frame = html("div", { class: "frame scrolls" });
    this.note = html("p", { class: "faint" });
    this.table = html("div", { class: "wide" });
    this.choices = this.findChoices().slice(0, CHOICES);
    this.controls = this.makeControls();
    this.element = html(
      "div",
      {},
      describeOmitted(run),
      this.controls,
      this.note,
      this.frame,
      // An application's messages are too long for the arrows' labels.
      html("details", { open: this.hasApp }, html("summary", {}, "Show as a table"), this.table),
    );
    const [{ from, to }] = this.windows;
    const first = { node: run.nodes[run.messages[0].to], from, to: Math.min(to, from + BEFORE) };
    this.choose(this.choices[0] ?? first);
  }

  // --- selection ---------------------------------------------------------------------------------

  /** Return the suspicions and refutations whose packets were recorded, and an app's steps. */
  findChoices() {
    const has = (at) => this.windows.some(({ from, to }) => at >= from - 0.5 && at <= to + 0.5);
    const others = this.hasApp ? this.appChoices() : [];
    return this.episodes
      .flatMap((one) => [
        {
          node: one.node,
          accuser: one.accuser,
          at: one.from,
          from: this.beginningOf(one),
          to: one.from + AFTER,
          text: `${nameOf(this.run, one.accuser)} suspects ${one.node.short}`,
        },
        ...(one.refuted
          ? [
              {
                node: one.node,
                accuser: one.accuser,
                at: one.refuted.at,
                from: one.refuted.at - 0.1,
                to: one.refuted.at + 2 * AFTER,
                text: `${one.node.short} refutes`,
              },
            ]
          : []),
      ])
      .filter(({ at }) => has(at))
      .concat(others)
      .sort((one, other) => (this.hasApp ? one.at - other.at : 0));
  }

  /** Return the steps, flaps and first message of an application, which may suspect no node. */
  appChoices() {
    const { nodes, steps, messages } = this.run;
    const first = messages.find(({ appBytes }) => appBytes !== null);
    const after = (node, at, text) => ({ node, at, from: at - 0.05, to: at + BEFORE, text });
    const flaps = nodes.flatMap((node) =>
      node.flaps.map((at) => ({
        node,
        at,
        from: at - AFTER,
        to: at + AFTER,
        text: `${node.short} is marked failed`,
      })),
    );
    return [
      after(nodes[first.to], first.at, "first message"),
      ...steps.map((step) => after(nodes[step.nodes[0] ?? first.to], step.at, step.text)),
      ...flaps,
    ];
  }

  /** Return the start of the probe that caused a suspicion, found by its sequence number. */
  beginningOf({ node, accuser, from }) {
    const pings = this.run.messages.filter(
      (one) =>
        one.from === accuser &&
        one.to === node.number &&
        one.at < from - 0.01 &&
        one.at > from - BEFORE_MOST,
    );
    const number = /#\d+\b/.exec(pings.at(-1)?.contents.join(" "))?.[0];
    const first = pings.find(({ contents }) => contents.some((words) => words.endsWith(number)));
    return first ? first.at - 0.05 : from - BEFORE;
  }

  makeControls() {
    const { run } = this;
    const list = this.choices;
    const change = () => this.draw();
    this.stories = html(
      "select",
      { onchange: () => this.choose(list[this.stories.value]) },
      list.map(({ at, text }, number) =>
        html("option", { value: number }, `${clock(at)}: ${text}`),
      ),
    );
    const recorded = new Set(run.messages.flatMap(({ from, to }) => [from, to]));
    this.members = html(
      "select",
      { onchange: change },
      run.nodes
        .filter(({ number }) => recorded.has(number))
        .map(({ short, number }) => html("option", { value: number }, short)),
    );
    const number = () => html("input", { type: "number", step: "0.1", min: 0, onchange: change });
    [this.from, this.to] = [number(), number()];
    this.all = html("input", { type: "checkbox", onchange: change });
    return html(
      "p",
      { class: "tools" },
      list.length > 0 && html("label", {}, "Event ", this.stories),
      html("label", {}, "Member ", this.members),
      html("label", {}, "from ", this.from, " s"),
      html("label", {}, "to ", this.to, " s"),
      html("label", {}, this.all, " all packets"),
    );
  }

  choose({ node, accuser, from, to }) {
    this.accuser = accuser;
    this.members.value = node.number;
    this.from.value = Math.max(from, 0).toFixed(2);
    this.to.value = to.toFixed(2);
    this.draw();
  }

  /** Show the packets around a suspicion; return false if none were recorded. */
  show(episode) {
    const number = this.choices.findIndex(
      ({ node, at }) => node === episode.node && at === episode.from,
    );
    if (number < 0) return false;
    this.stories.value = number;
    this.choose(this.choices[number]);
    return true;
  }

  // --- drawing -----------------------------------------------------------------------------------

  draw() {
    const node = this.run.nodes[Number(this.members.value)];
    if (!node) return;
    const [from, to] = [Number(this.from.value), Number(this.to.value)];
    const inside = this.run.messages.filter(({ at }) => at >= from && at <= to);
    const about = this.all.checked ? inside : packetsAbout(inside, node);
    const room = Math.max(this.frame.clientWidth, 300);
    const columns = columnsOf(about, node, this.accuser, Math.max(3, Math.min(8, room / 130)));
    const shown = about.filter((one) => columns.includes(one.from) && columns.includes(one.to));
    const packets = shown.slice(0, DRAWN);
    this.tellHidden(about, inside, packets, shown);
    if (this.run.omitted.some(({ at, until }) => at <= to && until >= from)) {
      this.note.append(" Some of the application's messages in this interval may be missing.");
    }
    this.table.replaceChildren(
      makeTable(
        ["Sent", "From", "To", "Arrived", ...(this.hasApp ? ["Size"] : []), "Contents"],
        packets.map((one) => this.row(one)),
      ),
    );
    this.frame.replaceChildren(this.picture(packets, columns, node, { from, to, room }));
  }

  tellHidden(about, inside, packets, shown) {
    const parts = [];
    if (!inside.length) {
      const windows = this.windows
        .slice(0, 8)
        .map(({ from, to }) => `${clock(from)} to ${clock(to)}`);
      parts.push(
        `No packets were recorded in this interval. Recorded intervals: ${windows.join(", ")}.`,
      );
    }
    const others = inside.length - about.length;
    const elsewhere = about.length - shown.length;
    const hidden = [
      others && `${count(others, "unrelated packet")}`,
      elsewhere && `${count(elsewhere, "packet")} between nodes that do not fit`,
    ].filter(Boolean);
    if (hidden.length) parts.push(`Not shown: ${hidden.join(", ")}.`);
    if (shown.length > packets.length) {
      parts.push(
        `Showing the first ${DRAWN} of ${shown.length} packets. Select a shorter interval.`,
      );
    }
    this.note.textContent = parts.join(" ");
  }

  /** Draw the nodes' state changes in this range as markers on their lines. */
  conclusions(columns, node, from, to) {
    const views = this.run.changes.filter(
      (one) =>
        one.kind === "sees" &&
        one.at >= from &&
        one.at <= to &&
        one.subject === node.number &&
        one.observer !== node.number &&
        columns.includes(one.observer),
    );
    const verbs = {
      suspect: `suspects ${node.short}`,
      failed: `marks ${node.short} failed`,
      left: `marks ${node.short} left`,
      none: `removes ${node.short}`,
      alive: `marks ${node.short} alive`,
    };
    return [
      ...views.map(({ at, observer, state }) => ({
        kind: "note",
        at,
        on: observer,
        state,
        words: verbs[state],
      })),
      ...node.refutes
        .filter(({ at }) => at >= from && at <= to)
        .map((one) => ({
          kind: "note",
          at: one.at,
          on: node.number,
          state: "refutes",
          words: refutation(one),
        })),
    ];
  }

  picture(packets, columns, node, { from, to, room }) {
    const left = 62;
    const across = Math.max((room - left - 76) / Math.max(columns.length - 1, 1), 120);
    const x = (number) => left + 30 + columns.indexOf(number) * across;
    const notes = this.conclusions(columns, node, from, to);
    const points = packets.flatMap((packet) => {
      const arrives = packet.arrived !== null && packet.arrived <= to;
      return [
        { kind: "send", at: packet.at, packet },
        ...(arrives ? [{ kind: "arrive", at: packet.arrived, packet }] : []),
      ];
    });
    const { places, gaps, bottom } = spread(inCausalOrder(points, notes, node), 30);
    const height = bottom + 26;
    const arrows = new Map();
    for (const [point, y] of places) {
      if (point.packet) arrows.set(point.packet, { ...arrows.get(point.packet), [point.kind]: y });
    }
    return picture(
      Math.ceil(x(columns.at(-1)) + 44),
      Math.ceil(height),
      `Packets about ${node.short}`,
      svg(
        "defs",
        {},
        ["", "late", "unread"].map((kind) =>
          svg(
            "marker",
            {
              id: `tip${kind}`,
              markerWidth: 8,
              markerHeight: 8,
              refX: 7,
              refY: 4,
              orient: "auto",
            },
            svg("path", { d: "M0 0.5L8 4L0 7.5z", class: `head ${kind}` }),
          ),
        ),
      ),
      columns.map((number) => this.lifeline(number, x(number), across, height, places)),
      gaps.map(({ y, passed }) =>
        text(left - 8, y + 4, "name small faint", `⋮ ${duration(passed)}`),
      ),
      this.times(places, left),
      [...arrows].map(([packet, ends]) => this.arrow(packet, ends, x, height)),
      // Draw labels last, so that the lines of later packets do not cross them.
      [...arrows].map(([packet, ends]) => this.label(packet, ends, x, node)),
      notes.map((note) =>
        this.mark(note, x(note.on), places.get(note), note.on === columns.at(-1)),
      ),
    );
  }

  /** Draw a node's lifeline, coloured by its process state. */
  lifeline(number, x, across, height, places) {
    const node = this.run.nodes[number];
    const drawn = [];
    let [begun, state] = [24, null];
    const condition = (at) => (isCutAt(node, at) ? "cut" : stateAt(node, at));
    for (const [{ at }, y] of places) {
      const now = condition(at);
      if (state !== null && now !== state) {
        drawn.push(line(x, begun, x, y, `life was-${state}`));
        begun = y;
      }
      state = now;
    }
    drawn.push(line(x, begun, x, height, `life was-${state ?? "running"}`));
    return [text(x, 15, "node", fitName(node.short, across - 8)), drawn];
  }

  /** Label the first event after each idle period with its time. */
  times(places, left) {
    let before = -Infinity;
    return [...places]
      .filter(([{ at }]) => {
        const isFirst = at - before > 0.02;
        before = at;
        return isFirst;
      })
      .map(([{ at }, y]) => text(left - 8, y + 4, "name small", `${at.toFixed(3)} s`));
  }

  /** Return a packet's outcome. At a paused node, it is queued until the process reads it. */
  fate({ at, to, arrived }) {
    if (arrived === null) return { isLost: true, kind: "lost", fate: ", lost" };
    const delay = arrived - at;
    const frozen = this.run.nodes[to].states.find(
      (one) => one.state === "paused" && one.from <= arrived && one.to >= at,
    );
    // Real agents record when a packet was read; simulated ones record when it arrived.
    if (frozen && arrived < frozen.to) return { kind: "unread", fate: ", unread (paused)" };
    if (frozen) return { kind: "unread", fate: `, read ${duration(delay)} later (paused)` };
    return delay > LATE
      ? { kind: "late", fate: `, ${duration(delay)} in transit` }
      : { kind: "", fate: "" };
  }

  /** Return the tooltip with all details of a packet. */
  title(packet) {
    const words = packet.contents.join(" + ") || packet.transport;
    return svg(
      "title",
      {},
      `${clock(packet.at, 3)}, ${packet.transport}: ${words}${this.fate(packet).fate}`,
    );
  }

  arrow(packet, { send, arrive }, x, height) {
    const [from, to] = [x(packet.from), x(packet.to)];
    const side = to > from ? 1 : -1;
    const { isLost, kind } = this.fate(packet);
    const end = isLost ? from + (to - from) * 0.88 : to - side * 3;
    const down = arrive ?? (isLost ? send + 10 : Math.min(send + 24, height));
    return svg(
      "g",
      { class: `packet ${kind}` },
      this.title(packet),
      line(from, send, end, down, "path", {
        "marker-end": isLost ? null : `url(#tip${kind})`,
      }),
      isLost && svg("path", { class: "cross", d: `M${round(end - 4)} ${down - 4}l8 8m0-8l-8 8` }),
    );
  }

  label(packet, { send }, x, node) {
    const [from, to] = [x(packet.from), x(packet.to)];
    const side = to > from ? 1 : -1;
    const { kind, fate } = this.fate(packet);
    const room = Math.abs(to - from) - 16;
    const choices = wordings(packet, node).flatMap((words) => [`${words}${fate}`, words]);
    // An application's message rarely fits, so shorten it to leave room for its fate.
    const suffix = packet.appBytes !== null && textWidth(fate, 11) < room / 2 ? fate : "";
    const words =
      choices.find((one) => textWidth(one, 11) <= room) ??
      fit(choices.at(-1), room - textWidth(suffix, 11), 11) + suffix;
    return svg(
      "g",
      { class: `packet ${kind}` },
      this.title(packet),
      text(from + side * 8, send - 3, side > 0 ? "words" : "words to-left", words),
    );
  }

  mark({ state, words }, x, y, isLast) {
    return svg(
      "g",
      { class: "conclusion" },
      state === "refutes"
        ? svg("path", { class: "refutes", d: `M${x} ${y - 6}l6 10h-12z` })
        : svg("circle", { cx: round(x), cy: round(y), r: 6, class: `seen-${state}` }),
      text(
        isLast ? x - 11 : x + 11,
        y + 4,
        isLast ? "words strong to-left" : "words strong",
        words,
      ),
    );
  }

  row(packet) {
    const arrived = packet.arrived === null ? "lost" : `${packet.arrived.toFixed(3)} s`;
    return {
      isBad: packet.arrived === null,
      cells: [
        `${packet.at.toFixed(3)} s`,
        nameOf(this.run, packet.from),
        nameOf(this.run, packet.to),
        arrived,
        ...(this.hasApp ? [sizeOf(packet)] : []),
        packet.contents.join(" + "),
      ],
    };
  }
}
