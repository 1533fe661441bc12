// The timeline of a live cluster: the report's lanes, with one observer and wall-clock times.

import { doubtsAt, lastAt } from "./record.js";
import { Timeline } from "./timeline.js";
import { timeOfDay } from "./times.js";

const EVERY = 1000; // ms between redraws when idle

export class Watch extends Timeline {
  constructor(history) {
    super(history.run, history.cursor);
    this.history = history;
    this.only = ""; // the selected member, if any
    setInterval(() => this.goOn(), EVERY);
    document.addEventListener("visibilitychange", () => this.goOn());
  }

  goOn() {
    const isHeld = this.frame.matches(":active"); // The user is selecting a time range.
    if (!document.hidden && !isHeld && this.frame.clientWidth) this.history.goOn();
  }

  /** Show the lane of one member, or all lanes. */
  showOnly(name) {
    if (name === this.only) return;
    this.only = name;
    this.draw();
  }

  nodesToShow() {
    const one = this.history.known.get(this.only);
    return this.only ? [one].filter(Boolean) : super.nodesToShow();
  }

  tellFolded() {
    super.tellFolded();
    if (!this.only) return;
    this.search.hidden = this.fold.hidden = true;
    this.note.textContent = "";
  }

  observers() {
    return 1;
  }

  clock(at) {
    return timeOfDay(this.history.zero + at, this.scale.to - this.scale.from < 10 ? 3 : 1);
  }

  tail() {
    return 0;
  }

  axisLabel(at, { from, to }) {
    return timeOfDay(this.history.zero + at, to - from < 5 ? 1 : 0);
  }

  describeNode(node, at) {
    const { suspect, failed, left, accuser } = doubtsAt(node, at);
    const isMember = at >= node.since && lastAt(node.states, at, "from")?.to > at;
    const seen = suspect
      ? `suspected${accuser ? `, first by ${accuser}` : ""}`
      : failed
        ? "failed"
        : left
          ? "left"
          : isMember
            ? "alive"
            : "not a member, or not observed yet";
    const near = (5 * (this.scale.to - this.scale.from)) / (this.scale.right - this.scale.left);
    const refuted = node.refutes.filter((one) => Math.abs(one.at - at) < near);
    const health = lastAt(node.health, at)?.score ?? 0;
    return [
      `${node.short} at ${this.clock(at)}: ${seen}`,
      ...refuted.map((one) => `${this.clock(one.at)}: refutes the ${one.claim} message`),
      ...(health ? [`local health score ${health}`] : []),
    ];
  }
}
