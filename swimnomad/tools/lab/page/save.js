// Saves the session as a scenario file, and asks before unsaved work is discarded.

import { html, withCode } from "./draw.js";
import { visible } from "./record.js";
import { askText } from "./server.js";

const DEFAULT_NAME = "my-lab";

const button = (label, onclick, more) =>
  html("button", { type: "button", onclick, ...more }, label);

export class Save {
  constructor(world) {
    this.world = world;
    this.revision = 0; // the server's session revision; 0 if the user changed nothing
    this.savedRevision = 0;
    this.file = null; // { name, text, revision }; null while loading and after an error
    this.requests = 0;
    this.name = html("input", { value: DEFAULT_NAME, size: 16, onchange: () => this.load() });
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
    world.on("actions", ({ revision }) => {
      this.revision = revision;
    });
  }

  open() {
    this.dialog.showModal();
    this.load();
  }

  async load() {
    const request = ++this.requests;
    const { revision } = this;
    const title = this.name.value || DEFAULT_NAME;
    const name = `${title.replace(/[^\w.-]+/g, "-")}.yaml`;
    const { seed, can_go_back: isSimulated } = this.world.settings;
    this.command.textContent = `swimnomad run ${name} ${isSimulated ? `--seed ${seed}` : "--on live"}`;
    this.show(null, "Verifying the checks…");
    const outcome = await askText(`/api/scenario?name=${encodeURIComponent(title)}`).then(
      (text) => [{ name, text, revision }, ""],
      (error) => [null, `Cannot save: ${visible(error.message)}`],
    );
    if (request === this.requests) this.show(...outcome);
  }

  show(file, status) {
    this.file = file;
    this.status.replaceChildren(...withCode(status));
    this.text.textContent = file?.text ?? "";
    this.text.hidden = !file;
    for (const one of this.buttons) one.disabled = !file;
  }

  download() {
    const { name, text, revision } = this.file;
    const href = URL.createObjectURL(new Blob([text], { type: "text/yaml" }));
    html("a", { href, download: name }).click();
    URL.revokeObjectURL(href);
    this.savedRevision = revision;
  }

  async copy() {
    const { text, revision } = this.file;
    await navigator.clipboard.writeText(text);
    this.savedRevision = revision;
  }

  /** Resolve to whether the session may be replaced. Ask only if it has unsaved changes. */
  confirmDiscard(what) {
    if (!this.revision || this.revision === this.savedRevision) return Promise.resolve(true);
    const choice = (label, more) => button(label, () => dialog.close(label), more);
    const dialog = html(
      "dialog",
      { class: "discard", "aria-labelledby": "discard-title" },
      html("h2", { id: "discard-title" }, "Discard your changes?"),
      html("p", {}, `${what} discards your actions and settings. They have not been saved.`),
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
