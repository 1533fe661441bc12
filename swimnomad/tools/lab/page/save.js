// Saves the session as a scenario file, and asks before unsaved work is discarded.

import { html, withCode } from "./draw.js";
import { visible } from "./record.js";
import { askText } from "./server.js";
import { count } from "./words.js";

const DEFAULT_NAME = "my-lab";

const button = (label, onclick, more) =>
  html("button", { type: "button", onclick, ...more }, label);

export class Save {
  constructor(world) {
    this.world = world;
    this.revision = 0; // the server's session revision; 0 if the user changed nothing
    this.savedRevision = 0;
    this.undone = 0; // number of actions that a rewind has undone
    this.stepsLeft = 0; // number of the scenario's steps that have not run yet
    this.file = null; // a promise of { name, text, revision }, or of null after an error
    this.name = html("input", {
      value: DEFAULT_NAME,
      size: 16,
      oninput: () => this.showCommand(),
      // A click on a button causes this event, so the buttons must neither move nor be disabled.
      onchange: () => this.load(),
    });
    this.omitted = html("p", { class: "bad" });
    this.status = html("p", { role: "status" });
    this.text = html("pre", { tabindex: 0 });
    this.command = html("code", {});
    this.buttons = [
      button("Download", () => this.download(), { class: "primary" }),
      button("Copy", () => this.copy(), { hidden: !navigator.clipboard }),
    ];
    this.dialog = html(
      "dialog",
      { class: "save", "aria-labelledby": "save-title" },
      html("h2", { id: "save-title" }, "Save as scenario"),
      html("p", {}, "All actions so far with their times, and checks for the observed outcome."),
      this.omitted,
      html("p", { class: "tools" }, html("label", {}, "Name ", this.name)),
      this.status,
      this.text,
      html("p", {}, "Run it with ", this.command),
      html(
        "p",
        { class: "tools" },
        this.buttons,
        button("Close", () => this.dialog.close()),
      ),
    );
    document.body.append(this.dialog);
    world.on("actions", ({ revision, actions, planned }) => {
      this.revision = revision;
      this.undone = actions.filter((action) => action.is_undone).length;
      this.stepsLeft = planned.filter((step) => "waits" in step).length;
    });
  }

  open() {
    const [actions, steps] = [count(this.undone, "undone action"), count(this.stepsLeft, "step")];
    this.omitted.textContent = [
      this.undone && `The file omits ${actions}. Press Redo first to save every action.`,
      this.stepsLeft && `The scenario has ${steps} left. Steps that have not run are not saved.`,
    ]
      .filter(Boolean)
      .join(" ");
    this.omitted.hidden = !this.omitted.textContent;
    this.showCommand();
    this.show(null, "Verifying the checks…");
    this.dialog.showModal();
    this.load();
  }

  title() {
    return this.name.value.trim() || DEFAULT_NAME;
  }

  /** Return a file name that a shell takes as one word, and `run` not as an option. */
  fileName() {
    const stem = this.title().replace(/[^\p{L}\p{N}_.-]+/gu, "-");
    return `${stem.replace(/^[.-]+/, "") || DEFAULT_NAME}.yaml`;
  }

  showCommand() {
    const { seed, can_go_back: isSimulated } = this.world.settings;
    const option = isSimulated ? `--seed ${seed}` : "--on live";
    this.command.textContent = `swimnomad run ${this.fileName()} ${option}`;
  }

  load() {
    const name = this.fileName();
    const revision = this.undone ? null : this.revision; // null if the file omits actions
    const finish = (file, status) => {
      if (this.file === request) this.show(file, status);
      return file;
    };
    const request = askText(`/api/scenario?name=${encodeURIComponent(this.title())}`).then(
      (text) => finish({ name, text, revision }, ""),
      (error) => finish(null, `Cannot save: ${visible(error.message)}`),
    );
    this.file = request;
  }

  show(file, status) {
    this.status.replaceChildren(...withCode(status));
    this.text.textContent = file?.text ?? "";
    this.text.hidden = !file;
    for (const one of this.buttons) one.disabled = !file;
  }

  async download() {
    const file = await this.file;
    if (!file) return;
    const href = URL.createObjectURL(new Blob([file.text], { type: "text/yaml" }));
    html("a", { href, download: file.name }).click();
    URL.revokeObjectURL(href);
    this.savedRevision = file.revision ?? this.savedRevision;
  }

  async copy() {
    const file = await this.file;
    if (!file) return;
    await navigator.clipboard.writeText(file.text);
    this.savedRevision = file.revision ?? this.savedRevision;
  }

  /** Resolve to whether the session may be replaced. Ask only if it has unsaved changes. */
  confirmDiscard(what) {
    if (!this.revision || this.revision === this.savedRevision) return Promise.resolve(true);
    const choice = (label, more) => button(label, () => dialog.close(label), more);
    const dialog = html(
      "dialog",
      { class: "discard", "aria-labelledby": "discard-title" },
      html("h2", { id: "discard-title" }, "Discard your changes?"),
      html("p", {}, `${what} discards your actions and settings. Not all of them are saved.`),
      html(
        "p",
        { class: "tools" },
        choice("Save first", { class: "primary" }),
        choice("Discard"),
        choice("Cancel"),
      ),
    );
    document.body.append(dialog);
    dialog.showModal();
    return new Promise((resolve) => {
      dialog.addEventListener("close", () => {
        dialog.remove();
        if (dialog.returnValue === "Save first") this.open();
        resolve(dialog.returnValue === "Discard");
      });
    });
  }
}
