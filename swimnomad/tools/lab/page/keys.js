// Keyboard shortcuts for all buttons, and the help panel that lists them.

import { html } from "./draw.js";

const FIELDS = "input, select, textarea, [contenteditable]";
const PRESSED = "button, summary, a, [role=button]"; // these handle Enter and Space themselves

export class Keys {
  constructor() {
    this.known = new Map(); // key -> actions; the first applicable one runs
    this.listed = []; // [keys, description]
    addEventListener("keydown", (event) => this.press(event));
  }

  /** Bind a key. `act(event)` returns false if the action is currently unavailable. */
  add(key, act) {
    if (!this.known.has(key)) this.known.set(key, []);
    this.known.get(key).push(act);
  }

  list(keys, words) {
    this.listed.push([keys, words]);
  }

  press(event) {
    const { key, target, ctrlKey, metaKey, altKey } = event;
    if (ctrlKey || metaKey || altKey || document.querySelector("dialog[open]")) return;
    const isField = target.matches?.(FIELDS) && target.type !== "range";
    if (isField || (key === " " && target.matches?.(PRESSED))) return;
    const acts = this.known.get(key.toLowerCase()) ?? [];
    if (acts.some((act) => act(event) !== false)) event.preventDefault();
  }

  /** Create the panel that lists all shortcuts. */
  makeHelp() {
    const close = html("button", { type: "button", onclick: () => help.close() }, "Close");
    const rows = this.listed.map(([keys, words]) => {
      const names = keys.map((key) => html("kbd", {}, key));
      return html("div", {}, html("dt", {}, names), html("dd", {}, words));
    });
    const title = html("h2", { id: "help-title" }, "Mouse and keyboard");
    const help = html(
      "dialog",
      { "aria-labelledby": "help-title", class: "help" },
      title,
      html("dl", {}, rows),
      close,
    );
    document.body.append(help);
    return help;
  }
}
