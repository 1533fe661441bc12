// Controls for simulated time: play, pause, step, speed and rewind.

import { html } from "./draw.js";
import { clock } from "./words.js";

const PACES = [0.01, 0.02, 0.05, 0.1, 0.2, 0.5, 1, 2, 5, 10, 20, 50, 100, 200, 500, 1000];
const BACK = 10; // s

const times = (pace) => (pace < 1 ? `1/${Math.round(1 / pace)}×` : `${pace}×`);

/** Return the slider position closest to a speed. */
const placeOf = (pace) => {
  const away = PACES.map((one) => Math.abs(Math.log(one / pace)));
  return away.indexOf(Math.min(...away));
};

export class TimeControls {
  /** `act(path, value)` sends a request to the server and displays any error. */
  constructor(world, keys, act) {
    this.world = world;
    this.act = act;
    this.clock = html("output", { id: "clock", "aria-label": "Time" });
    this.told = html("output", { id: "speed-now" });
    this.slider = html("input", {
      type: "range",
      id: "speed",
      min: 0,
      max: PACES.length - 1,
      "aria-label": "Speed",
      oninput: () => this.setPace(Number(this.slider.value)),
    });
    const button = (id, words, title, onclick) =>
      html("button", { type: "button", id, title, onclick }, words);
    const far = `Rewind ${BACK} seconds (B)`;
    const next = "Advance to the next packet or timer (.)";
    this.back = button("back", `↶ ${BACK} s`, far, () => this.goBack());
    this.play = button("play", "", "", () => this.toggle());
    this.play.className = "primary";
    this.step = button("step", "Step", next, () => this.goOneOn());
    this.range = html("label", { class: "speed" }, "Speed", this.slider, this.told);
    this.element = [
      this.clock,
      this.back,
      this.play,
      this.step,
      this.range,
    ];
    world.on("pace", () => this.show());
    world.on("begin", () => this.show());
    this.addKeys(keys);
    this.show();
  }

  addKeys(keys) {
    for (const key of [" ", "p"]) keys.add(key, () => this.toggle());
    keys.add(".", () => this.goOneOn());
    keys.add("b", () => this.goBack());
    keys.add("+", () => this.setPace(placeOf(this.world.pace) + 1));
    keys.add("-", () => this.setPace(placeOf(this.world.pace) - 1));
    keys.add("1", () => this.setPace(placeOf(1)));
    keys.list(["Space", "P"], "Start or stop the clock");
    keys.list(["."], "Advance to the next packet or timer");
    keys.list(["B"], `Rewind ${BACK} seconds`);
    keys.list(["Click timeline"], "Rewind to that time. Drag to zoom in.");
    keys.list(["+", "−", "1"], "Faster, slower, real time");
  }

  toggle() {
    this.act("/api/pause", { paused: !this.world.isPaused });
  }

  goOneOn() {
    if (!this.world.isPaused) this.act("/api/pause", { paused: true });
    else this.act("/api/step");
  }

  goBack() {
    if (!this.canRewind()) return;
    this.act("/api/back", { to: Math.max(this.world.now - BACK, 0) });
  }

  canRewind() {
    return this.world.settings.can_go_back !== false;
  }

  setPace(place) {
    const pace = PACES[Math.min(Math.max(place, 0), PACES.length - 1)];
    this.told.textContent = times(pace);
    this.act("/api/pace", { pace });
  }

  show() {
    const { isPaused, isBehind, pace } = this.world;
    const words = isPaused ? "Start the clock" : "Stop the clock";
    this.play.textContent = isPaused ? "▶ Play" : "❚❚ Stop";
    this.play.title = `${words} (Space)`;
    if (!this.slider.matches(":active")) this.slider.value = placeOf(pace);
    this.slider.setAttribute("aria-valuetext", times(pace));
    this.told.textContent = times(pace) + (isBehind && !isPaused ? " (CPU-bound)" : "");
    // Real agents run in real time, so these controls do not apply.
    for (const part of [this.back, this.play, this.step, this.range]) {
      part.hidden = !this.canRewind();
    }
  }

  /** Display the time, with milliseconds only at speeds where they are readable. */
  showClock(at) {
    const words = clock(at, this.world.pace < 0.1 || this.world.isPaused ? 3 : 1);
    if (this.clock.textContent !== words) this.clock.textContent = words;
  }
}
