// Buttons and keys for the faults that can be applied to the selected nodes.

import { actionButton, setEnabled } from "./buttons.js";
import { html } from "./draw.js";
import { stateAt, visible } from "./record.js";
import { StepForm } from "./step_form.js";
import { listed } from "./words.js";

// The common steps have a button and a key; all others are in the form below them. The server
// reports which steps its backend supports, and the states of the nodes that they apply to.
const PROCESS = [
  { word: "kill", label: "Kill", key: "k" },
  { word: "restart", label: "Restart", key: "r" },
  { word: "pause", label: "Pause", key: "f" },
  { word: "resume", label: "Resume", key: "f" },
  { word: "starve", label: "Starve", key: "s", lives: ["running"] },
  { word: "leave", label: "Leave", key: "l", lives: ["running"] },
  { word: "force-leave", label: "Force-leave", key: "o" },
  { word: "join", label: "Join", key: "j", lives: ["running"] },
];
const NETWORK = [
  { word: "partition", label: "Partition", key: "c", nodes: "side" },
  { word: "block", label: "Block UDP", key: "u", more: { transport: "udp" } },
  { word: "heal", label: "Heal all", key: "h", isGlobal: true },
  { word: "loss", label: "Loss", key: "d", field: "rate", value: 30, unit: "%" },
  { word: "latency", label: "Latency", key: "y", field: "delay", value: 200, unit: "ms" },
];
const ACTIONS = [...PROCESS, ...NETWORK];

const firstLine = (step) =>
  visible(
    String(step?.text ?? "")
      .replaceAll("`", "")
      .split("\n")[0],
  );

export class Actions {
  constructor(world, selection, keys, act) {
    Object.assign(this, { world, selection, act });
    this.steps = new Map(); // step name -> its description from the server
    this.title = html("h2", {});
    this.buttons = [];
    this.multi = html(
      "button",
      { type: "button", "aria-pressed": "false", onclick: () => this.toggleMulti() },
      "Multi-select",
    );
    const all = html("button", { type: "button", onclick: () => this.selectAll() }, "All");
    this.form = new StepForm(() => this.nodes().map(({ name }) => name), act);
    this.element = [
      html("div", { class: "title" }, this.title, this.multi, all),
      this.makeGroup("Process faults", PROCESS),
      this.makeGroup("Network faults", NETWORK),
      this.form.element,
    ];
    selection.changed.push(() => this.show());
    this.addKeys(keys);
  }

  makeGroup(label, actions) {
    return html(
      "div",
      { class: "tools", role: "group", "aria-label": label },
      actions.map((action) => this.makeButton(action)),
    );
  }

  makeButton(action) {
    const { word, label, key, field, value, unit } = action;
    const data = { "data-key": key.toUpperCase(), "data-part": `button ${word}` };
    const button = actionButton(label, () => this.do(action), data);
    const entry = { action, button, whole: button };
    if (field) {
      const name = `${label} in ${unit}`;
      entry.input = html("input", { type: "number", min: 0, value, "aria-label": name });
      entry.whole = html("span", { class: "with" }, button, entry.input, unit);
    }
    this.buttons.push(entry);
    return entry.whole;
  }

  addKeys(keys) {
    for (const action of ACTIONS) {
      keys.add(action.key, ({ repeat }) => !repeat && this.canDo(action) && this.do(action));
    }
    keys.add("a", () => this.selectAll());
    keys.add("escape", () => this.selection.set([]));
    keys.list(["Click", "Enter"], "Select a node. With Shift, add it to the selection.");
    keys.list(["Drag"], "Select the nodes in a rectangle");
    keys.list(["← →"], "Move to the next node of the ring");
    keys.list(["A", "Esc"], "Select all, select none");
    for (const [key, actions] of Map.groupBy(ACTIONS, ({ key }) => key)) {
      keys.list([key.toUpperCase()], actions.map(({ label }) => label).join(" or "));
    }
  }

  /** Set the steps that the server supports. */
  setSteps(steps) {
    this.steps = new Map(steps.map((step) => [step.word, step]));
    for (const { action, button, whole } of this.buttons) {
      whole.hidden = !this.steps.has(action.word);
      button.title = `${firstLine(this.steps.get(action.word))} (${action.key.toUpperCase()})`;
    }
    this.form.setSteps(steps, new Set(ACTIONS.map(({ word }) => word)));
    this.show();
  }

  nodes() {
    const { nodes } = this.world.run;
    return [...this.selection.numbers].map((number) => nodes[number]).filter(Boolean);
  }

  toggleMulti() {
    this.selection.isMulti = !this.selection.isMulti;
    this.multi.setAttribute("aria-pressed", this.selection.isMulti);
  }

  selectAll() {
    this.selection.set(this.world.run.nodes.keys());
  }

  /** Return the selected nodes whose state allows the action. */
  targets({ word, lives = this.steps.get(word)?.lives }) {
    const applies = (node) => !lives?.length || lives.includes(stateAt(node, this.world.now));
    return this.nodes().filter(applies);
  }

  canDo(action) {
    if (!this.steps.has(action.word)) return false;
    return Boolean(action.isGlobal) || this.targets(action).length > 0;
  }

  do(action) {
    const { word, nodes = "target", field, unit, more, isGlobal } = action;
    const step = { ...more };
    if (!isGlobal) step[nodes] = this.targets(action).map(({ name }) => name);
    if (field) {
      const { input } = this.buttons.find((one) => one.action === action);
      step[field] = `${input.value}${unit}`;
    }
    this.act("/api/do", { step: { [word]: step } });
  }

  show() {
    const names = this.nodes().map(({ short }) => short);
    this.title.textContent =
      names.length > 2 ? `${names.length} nodes` : listed(names) || "Select a node";
    this.title.title = listed(names, 20);
    for (const { action, button } of this.buttons) setEnabled(button, this.canDo(action));
  }
}
