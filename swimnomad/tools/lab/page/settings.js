// Gossip settings: replay the session with other values, to compare with it or replace it.

import { actionButton, setEnabled } from "./buttons.js";
import { html, withCode } from "./draw.js";
import { Comparison } from "./panels.js";
import { readRecord, visible } from "./record.js";
import { tell } from "./server.js";
import { makeTable } from "./table.js";
import { clock } from "./words.js";

const CONTROLS = "button, input, select";
const COLUMNS = ["Current settings", "New settings"];

export class Settings {
  constructor(world, panel) {
    Object.assign(this, { world, panel });
    this.edits = new Map(); // what the user has entered, by name; the server fills in the rest
    this.inputs = new Map(); // by name
    this.version = 0; // changes with the form, so that a late response can be ignored
    this.previews = 0; // requests in flight, whose responses may add or remove fields
    this.isApplying = false;
    this.revision = 0;
    const button = (label, onclick, more) =>
      html("button", { type: "button", onclick, ...more }, label);
    this.toggle = button("Settings", () => this.openOrClose(), {
      "aria-expanded": "false",
    });
    this.fields = html("div", { class: "fields" });
    this.compareButton = html("button", {}, "Compare");
    const apply = actionButton("Apply", () => this.apply(), { "data-part": "button apply" });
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
    panel.addEventListener("keydown", (event) => this.press(event));
    world.on("begin", () => {
      if (this.isApplying) this.setOpen(false);
      this.isApplying = false;
      this.toggle.hidden = !world.settings.can_go_back;
      this.edits.clear();
      this.version++;
      this.clearOutcome();
      this.showFields(world.settings);
    });
    world.on("actions", ({ revision }) => {
      if (revision !== this.revision && this.comparison) this.clearOutcome(); // It lacks an action.
      this.revision = revision;
    });
  }

  openOrClose() {
    this.setOpen(this.panel.hidden);
    if (!this.panel.hidden) this.fields.querySelector(CONTROLS).focus();
  }

  /** Close the panel with Escape. Keep Tab inside it, because it covers the page's other parts. */
  press(event) {
    const controls = [...this.panel.querySelectorAll(CONTROLS)].filter((one) =>
      one.checkVisibility(),
    );
    const ends = [controls.at(-1), controls[0]];
    const [from, to] = event.shiftKey ? ends.toReversed() : ends;
    if (event.key === "Escape") this.setOpen(false);
    else if (event.key === "Tab" && event.target === from) to.focus();
    else return;
    event.preventDefault();
    event.stopPropagation();
  }

  setOpen(isOpen) {
    if (!isOpen && this.panel.contains(document.activeElement)) this.toggle.focus();
    this.panel.hidden = !isOpen;
    this.toggle.setAttribute("aria-expanded", isOpen);
    this.draw();
  }

  /** Show the server's values in all fields that the user has not edited. */
  showFields({ product, products, profile, profiles, seed, adjustable }) {
    const note = "Changing it resets the other settings.";
    const settings = [
      { name: "product", kind: "choice", value: product, choices: products, text: note },
      { name: "profile", kind: "choice", value: profile, choices: profiles, text: "Base timings." },
      { name: "seed", kind: "text", value: seed, text: "Random seed." },
      ...adjustable,
    ];
    // Keep the existing fields, because one of them may have the focus.
    const names = settings.map(({ name }) => name);
    for (const [name, input] of this.inputs) {
      if (names.includes(name)) continue;
      input.parentElement.remove();
      this.inputs.delete(name);
    }
    settings.forEach((setting, place) => {
      if (!this.inputs.has(setting.name)) {
        this.fields.insertBefore(this.makeField(setting), this.fields.children[place] ?? null);
      }
      const isTyped = this.edits.has(setting.name) && setting.kind !== "flag";
      if (!isTyped) showValue(this.inputs.get(setting.name), setting);
    });
  }

  makeField(setting) {
    const { name, kind, text } = setting;
    const input = html(kind === "choice" ? "select" : "input", {
      type: kind === "flag" && "checkbox",
      oninput: () => this.edit(setting, input),
      onchange: () => this.preview(),
    });
    this.inputs.set(name, input);
    return html(
      "label",
      { "data-part": `setting ${name}` },
      html("code", {}, name),
      input,
      html("small", {}, withCode(text ?? "")),
    );
  }

  edit({ name, kind, parts = [] }, input) {
    const { edits } = this;
    const value = kind === "flag" ? input.checked : input.value.trim();
    const others = name === "product" ? [...edits.keys()].filter((one) => one !== "seed") : parts;
    for (const other of others) edits.delete(other);
    // Text that is not a number is sent as it is: JSON would turn NaN into null.
    const isNumber = kind === "number" && Number.isFinite(Number(value));
    if (value === "" || (name === "product" && value === this.world.settings.product)) {
      edits.delete(name);
    } else {
      edits.set(name, isNumber ? Number(value) : value);
    }
    this.version++;
    this.clearOutcome();
  }

  /** Return the request body with the fields that were edited. */
  changes() {
    const { product, profile, seed, ...overrides } = Object.fromEntries(this.edits);
    return { product, profile, seed, overrides };
  }

  /** Send the form. Return null if it is refused, or has changed before the response. */
  async send(path) {
    const { version } = this;
    try {
      const answer = await tell(path, this.changes());
      return version === this.version ? answer : null;
    } catch (error) {
      if (version === this.version) this.showProblem(error.message);
      return null;
    }
  }

  async preview() {
    this.previews++;
    this.fields.ariaBusy = true;
    const settings = await this.send("/api/settings/preview");
    if (settings) this.showFields(settings);
    this.fields.ariaBusy = --this.previews > 0;
  }

  /** The panel closes when the new run begins, so that a lesson can open it again afterwards. */
  async apply() {
    this.isApplying = true;
    try {
      await tell("/api/settings", this.changes());
    } catch (error) {
      this.isApplying = false;
      this.showProblem(error.message);
    }
  }

  async compare(event) {
    event.preventDefault();
    if (this.compareButton.ariaDisabled === "true") return;
    setEnabled(this.compareButton, false);
    this.clearOutcome();
    this.outcome.append(html("p", { role: "status" }, "Replaying…"));
    const answer = await this.send("/api/again");
    if (answer) this.showOutcome(readRecord(answer.lines), answer.summary);
    setEnabled(this.compareButton, true);
  }

  clearOutcome() {
    this.outcome.replaceChildren();
    this.comparison = null;
  }

  showProblem(message) {
    this.clearOutcome();
    this.outcome.append(html("p", { role: "alert", class: "bad" }, withCode(visible(message))));
  }

  showOutcome(other, { figures, lanes, changed }) {
    const rows = figures.map((cells) => ({ cells: cells.map(visible) }));
    const settings = changed.map(([name, ...values]) => ({
      cells: [html("code", {}, name), ...values.map(visible)],
    }));
    // The current run may have advanced, so truncate it to the length of the other one.
    const runs = [this.world.run, other].map((run, column) => {
      return { ...run, end: other.end, lanes: lanes[column] };
    });
    this.comparison = new Comparison(runs, COLUMNS);
    this.outcome.replaceChildren(
      html(
        "div",
        { class: "figures" },
        html(
          "div",
          { id: "changed" },
          settings.length ? makeTable(["Changed", ...COLUMNS], settings) : "No setting differs.",
        ),
        makeTable([`After ${clock(other.end, 1)}`, ...COLUMNS], rows),
      ),
      ...this.comparison.element,
    );
    this.draw();
  }

  draw() {
    if (!this.panel.hidden) this.comparison?.draw();
  }
}

function showValue(input, { kind, value, choices }) {
  if (kind === "flag") {
    Object.assign(input, { checked: Boolean(value), indeterminate: value === null });
    return;
  }
  const shown = [...(input.options ?? [])].map((option) => option.value);
  if (kind === "choice" && String(shown) !== String(choices)) {
    input.replaceChildren(...choices.map((one) => html("option", {}, one)));
  }
  // Assigning the same text would move the caret of a field that the user has just entered.
  if (input.value !== visible(value)) input.value = visible(value);
}
