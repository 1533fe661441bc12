// Gossip settings: replay the session with other values, to compare with it or replace it.

import { html, withCode } from "./draw.js";
import { CompactTimeline } from "./panels.js";
import { readRecord, visible } from "./record.js";
import { tell } from "./server.js";
import { makeTable } from "./table.js";
import { size, span } from "./words.js";

const FIGURES = [
  ["flaps", "Flaps", String],
  ["detection_s", "Median detection time", span],
  ["false_positives", "False positives", String],
  ["close_calls", "Close calls", String],
  ["closest_call_s", "Time left at the closest call", span],
  ["messages", "Messages sent", (number) => number.toLocaleString("en")],
  ["bytes", "Bytes sent", size],
];
const COLUMNS = ["Current settings", "New settings"];

export class Settings {
  constructor(world, panel, act, warn) {
    Object.assign(this, { world, panel, act, warn });
    const button = (label, onclick, more) =>
      html("button", { type: "button", onclick, ...more }, label);
    this.toggle = button("Settings", () => this.setOpen(panel.hidden), {
      "aria-expanded": "false",
    });
    this.fields = html("div", { class: "fields" });
    this.compareButton = html("button", {}, "Compare");
    const apply = button("Apply", () => this.apply(), { "data-part": "button apply" });
    const help = "Both replay the session with these values. Apply continues from there.";
    this.outcome = html("div", { id: "outcome" });
    panel.append(
      html(
        "div",
        { class: "title" },
        html("h2", {}, "Gossip settings"),
        button("Close", () => this.setOpen(false)),
      ),
      html(
        "form",
        { onsubmit: (event) => this.compare(event) },
        this.fields,
        html(
          "p",
          { class: "tools" },
          this.compareButton,
          apply,
          html("span", { class: "faint" }, help),
        ),
      ),
      this.outcome,
    );
    world.on("begin", () => {
      this.clearOutcome();
      this.showFields();
    });
  }

  setOpen(isOpen) {
    this.panel.hidden = !isOpen;
    this.toggle.setAttribute("aria-expanded", isOpen);
    this.draw();
  }

  showFields() {
    const { product, products, profile, profiles, seed, adjustable } = this.world.settings;
    this.toggle.hidden = !this.world.settings.can_go_back;
    const note = "Changing it resets the other settings.";
    const settings = [
      { name: "product", kind: "choice", value: product, choices: products, text: note },
      { name: "profile", kind: "choice", value: profile, choices: profiles, text: "Base timings." },
      { name: "seed", kind: "number", value: seed, text: "Random seed." },
      ...adjustable,
    ];
    this.inputs = settings.map((setting) => ({ setting, input: makeInput(setting) }));
    this.fields.replaceChildren(
      ...this.inputs.map(({ setting: { name, text }, input }) =>
        html(
          "label",
          { "data-part": `setting ${name}` },
          html("code", {}, name),
          input,
          html("small", {}, withCode(text ?? "")),
        ),
      ),
    );
  }

  /** Return the request body: the current overrides plus the fields that were edited. */
  changes() {
    const changes = { overrides: { ...this.world.settings.overrides } };
    for (const { setting, input } of this.inputs) {
      const { name, kind } = setting;
      const value = kind === "flag" ? input.checked : input.value.trim();
      if (String(value) === String(setting.value ?? "") || value === "") continue;
      // Text that is not a number is sent as it is: JSON would turn NaN into null.
      const parsed = kind === "number" && Number.isFinite(Number(value)) ? Number(value) : value;
      if (name === "product") Object.assign(changes, { product: parsed, overrides: {} });
      else if (name === "profile" || name === "seed") changes[name] = parsed;
      else changes.overrides[name] = parsed;
    }
    return changes;
  }

  async apply() {
    if (await this.act("/api/settings", this.changes())) this.setOpen(false);
  }

  async compare(event) {
    event.preventDefault();
    this.compareButton.disabled = true;
    this.clearOutcome();
    this.outcome.append(html("p", { role: "status" }, "Replaying…"));
    try {
      const { lines, summary } = await tell("/api/again", this.changes());
      this.showOutcome(readRecord(lines), summary);
    } catch (error) {
      this.clearOutcome();
      this.warn(error.message);
    }
    this.compareButton.disabled = false;
  }

  clearOutcome() {
    this.outcome.replaceChildren();
    this.timelines = [];
  }

  showOutcome(other, { before, after }) {
    const rows = FIGURES.map(([key, label, format]) => {
      const values = [before[key], after[key]];
      return { cells: [label, ...values.map((value) => (value === null ? "–" : format(value)))] };
    });
    // The current run may have advanced, so truncate it to the length of the other one.
    const runs = [{ ...this.world.run, end: other.end }, other];
    this.timelines = runs.map((run) => new CompactTimeline(run));
    this.outcome.replaceChildren(
      html("div", { class: "figures" }, makeTable(["", ...COLUMNS], rows)),
      html(
        "div",
        { class: "pair" },
        this.timelines.map(({ element }, column) =>
          html("div", {}, html("h3", {}, COLUMNS[column]), element),
        ),
      ),
    );
    this.draw();
  }

  draw() {
    if (!this.panel.hidden) for (const timeline of this.timelines ?? []) timeline.draw();
  }
}

function makeInput({ kind, value, choices }) {
  if (kind === "flag") return html("input", { type: "checkbox", checked: Boolean(value) });
  if (kind === "choice") {
    const options = choices.map((one) => html("option", { selected: one === value }, one));
    return html("select", {}, options);
  }
  return html("input", { value: visible(value) });
}
