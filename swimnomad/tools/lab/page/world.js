// The world that is played, as far as its server has told of it, and its time.

import { Cursor } from "./cursor.js";
import { addLines, newRun } from "./record.js";

const LEAST = 1; // s that the timeline shows at least
const USUAL_GAP = 0.2; // s between two reports of the server

export class World {
  constructor() {
    this.number = null; // of the world, as the server counts them
    this.run = newRun({});
    this.cursor = new Cursor(LEAST);
    this.settings = {};
    this.now = 0; // up to when everything is known
    this.shown = 0; // the moment on the clock, a little behind, so that it runs smoothly
    this.pace = 1;
    this.isPaused = true;
    this.isBehind = false;
    this.gap = USUAL_GAP;
    this.speed = 1; // at which time really passes: no machine keeps every pace
    this.listeners = new Map();
  }

  /** Call `act` with each event of a type, once this world has taken it in. */
  on(type, act) {
    if (!this.listeners.has(type)) this.listeners.set(type, []);
    this.listeners.get(type).push(act);
  }

  take(event) {
    const { type, world } = event;
    if (type === "begin") this.begin(event);
    else if (world !== undefined && world !== this.number) return; // Of a world that is gone.
    else if (type === "lines") this.goOn(event);
    else if (type === "pace") this.setPace(event);
    for (const act of this.listeners.get(type) ?? []) act(event);
  }

  begin({ world, head, settings }) {
    this.number = world;
    this.run = newRun(head);
    this.settings = settings ?? {};
    this.now = this.shown = 0;
    this.isFresh = true;
    Object.assign(this.cursor, { begin: 0, end: LEAST, from: 0, to: LEAST, at: 0 });
  }

  goOn({ now, lines }) {
    addLines(this.run, lines);
    const told = performance.now() / 1000;
    if (this.told && !this.isFresh) {
      const gap = Math.min(Math.max(told - this.told, 0.01), 1);
      this.gap += 0.2 * (gap - this.gap);
      this.speed += 0.2 * ((now - this.now) / gap - this.speed);
    }
    this.told = told;
    this.now = now;
    if (this.isFresh) this.shown = now; // After going back, the clock begins where the world does.
    this.isFresh = false;
    this.moveCursor();
  }

  /** Extend the timeline. A zoomed range stays fixed unless it reaches the end. */
  moveCursor() {
    const { cursor, now } = this;
    const { from, to, end } = cursor;
    cursor.end = this.run.end = Math.max(now, LEAST);
    cursor.at = now;
    if (to >= end) {
      cursor.from = from > 0 ? cursor.end - (to - from) : 0;
      cursor.to = cursor.end;
    }
  }

  setPace({ pace, is_paused, is_behind, now }) {
    Object.assign(this, { pace, isPaused: is_paused, isBehind: is_behind });
    this.speed = Math.min(this.speed, pace);
    if (now !== undefined) this.now = Math.max(now, this.now);
  }

  /** Advance the clock by this many real seconds, and return the displayed time. */
  tick(seconds) {
    if (this.isPaused) return (this.shown = this.now);
    const { speed } = this;
    const behind = 1.2 * this.gap * speed;
    this.shown += seconds * speed;
    this.shown += (this.now - behind - this.shown) * Math.min(4 * seconds, 1);
    this.shown = Math.max(Math.min(this.shown, this.now), 0);
    return this.shown;
  }
}
