// The list of actions: performed, undone by a rewind, and still planned by the scenario.

import { html, withCode } from "./draw.js";
import { visible } from "./record.js";
import { clock } from "./words.js";

export class ActionHistory {
  constructor(world, list, act) {
    Object.assign(this, { world, list, act });
    world.on("actions", (event) => this.show(event));
  }

  show({ actions, planned }) {
    const undone = actions.filter((action) => action.is_undone);
    const done = actions.filter((action) => !action.is_undone).map((one) => this.row(one, ""));
    const rows = [
      ...done,
      ...(undone.length ? [html("li", {}, this.redoButton())] : []),
      ...undone.map((action) => this.row(action, "undone")),
      ...planned.map((action) => this.row(action, "planned")),
    ];
    if (this.list.contains(document.activeElement)) this.list.focus(); // Its buttons are replaced.
    this.list.replaceChildren(...(rows.length ? rows : [html("li", { class: "faint" }, "None.")]));
    // Scroll only this list: scrollIntoView would move the page on narrow screens.
    if (done.length) this.list.scrollTop = done.at(-1).offsetTop - done[0].offsetTop;
  }

  row({ at, text, ends, waits, problem }, kind) {
    const canRewind = kind === "" && this.world.settings.can_go_back;
    const time = typeof at === "number" ? clock(at, 1) : "then";
    const rewind = () => this.act("/api/back", { to: at });
    const link = { type: "button", class: "link", title: "Rewind to this time", onclick: rewind };
    const details = [
      ends ? `until ${clock(ends, 1)}` : "",
      problem ? `failed: ${visible(problem)}` : "",
      kind && `(${kind})`,
    ];
    return html(
      "li",
      { class: kind, title: waits ? visible(waits) : null },
      canRewind ? html("button", link, time) : html("span", {}, time),
      html("span", {}, withCode([visible(text), ...details].filter(Boolean).join(" "))),
    );
  }

  redoButton() {
    const onclick = () => this.act("/api/back", { to: this.world.now, redo: true });
    const title = "Repeat the undone actions at their original times";
    return html("button", { type: "button", title, onclick }, "Redo");
  }
}
