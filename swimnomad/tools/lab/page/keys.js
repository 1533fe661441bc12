// Keys for everything that buttons do, and the panel that lists them.

import { html } from "./draw.js";

const FIELDS = "input, select, textarea, [contenteditable]";
const PRESSED = "button, summary, a, [role=button]"; // where Enter and Space have a meaning already

export class Keys {
  constructor() {
    this.known = new Map(); // key -> actions; the first that can be done is
    this.listed = []; // [keys, what they do]
    addEventListener("keydown", (event) => this.press(event));
  }

  /** `act` returns false if it cannot be done now. */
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
    if (acts.some((act) => act() !== false)) event.preventDefault();
  }

  /** A panel with all keys. */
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
