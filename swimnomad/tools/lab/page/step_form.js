// A form for any scenario step: a list of steps and a field for each argument.

import { ignoreRepeats } from "./buttons.js";
import { html } from "./draw.js";
import { visible } from "./record.js";

export class StepForm {
  /** `names()` returns the selected nodes. */
  constructor(names, act) {
    this.names = names;
    this.act = act;
    this.steps = [];
    this.fields = html("div", { class: "fields" });
    this.about = html("p", { class: "faint" });
    this.word = html("select", { "aria-label": "Step", onchange: () => this.showFields() });
    const form = html(
      "form",
      { onsubmit: (event) => this.submit(event) },
      html("div", { class: "tools" }, this.word, html("button", { onclick: ignoreRepeats }, "Run step")),
      this.about,
      this.fields,
    );
    this.element = html("details", {}, html("summary", {}, "All steps and arguments"), form);
  }

  /** Set the available steps, listing those with their own button last. */
  setSteps(steps, usual) {
    const order = ({ word }) => Number(usual.has(word));
    this.steps = [...steps].sort((one, other) => order(one) - order(other));
    this.word.replaceChildren(...this.steps.map(({ word }) => html("option", {}, visible(word))));
    this.showFields();
  }

  step() {
    return this.steps[this.word.selectedIndex];
  }

  showFields() {
    const step = this.step();
    if (!step) return;
    this.about.textContent = String(step.text ?? "").replaceAll("`", "").split(/\s+/).join(" ");
    this.inputs = (step.arguments ?? []).map((one) => ({ one, input: makeInput(one) }));
    this.fields.replaceChildren(
      ...this.inputs.map(({ one, input }) => html("label", {}, visible(one.name), input)),
    );
  }

  submit(event) {
    event.preventDefault();
    const { word } = this.step();
    const values = {};
    for (const { one, input } of this.inputs) {
      const value = this.valueOf(one, input);
      if (value !== null) values[one.name] = value;
    }
    this.act("/api/do", { step: { [word]: values } });
  }

  /** Return an argument's value, or null if it has its default. */
  valueOf({ kind, name, default: usual }, input) {
    if (kind === "flag") return input.checked === Boolean(usual) ? null : input.checked;
    if (kind === "number" && input.value) return Number(input.value);
    if (kind === "nodes" && input.value) return input.value.split(/[\s,]+/).filter(Boolean);
    if (input.value) return input.value;
    const isMain = kind === "nodes" && ["target", "side"].includes(name);
    return isMain && this.names().length ? this.names() : null;
  }
}

function makeInput({ kind, choices, default: usual }) {
  if (kind === "flag") return html("input", { type: "checkbox", checked: Boolean(usual) });
  if (choices?.length) {
    const options = choices.map((one) => html("option", { selected: one === usual }, visible(one)));
    const isKnown = choices.includes(usual);
    return html("select", {}, isKnown ? options : [html("option", { value: "" }), ...options]);
  }
  const placeholder = visible(usual);
  return html("input", { placeholder, size: 14 });
}
