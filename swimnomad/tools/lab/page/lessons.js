// Guided lessons. The server stops at each pause point; the page explains and highlights it.

import { actionButton, setEnabled } from "./buttons.js";
import { html, withCode } from "./draw.js";
import { visible } from "./record.js";
import { ask } from "./server.js";

export class Lessons {
  /**
   * `panel` shows the current lesson, and `offer` lists all lessons during free play.
   * `confirmDiscard(what)` resolves to whether the current session may be replaced.
   * `point(parts, nodes)` highlights parts of the page and selects nodes.
   */
  constructor(world, panel, offer, act, confirmDiscard, point) {
    Object.assign(this, { world, panel, offer, act, confirmDiscard, point });
    this.lessons = [];
    this.position = null; // as the server reports it; null in free play
    this.menu = html("select", {
      "aria-label": "Lessons",
      hidden: true,
      onchange: () => this.start(this.menu.value || null),
    });
    this.title = html("h2", {});
    this.counter = html("span", { class: "faint" });
    this.text = html("p", { id: "lesson-text", "aria-live": "polite" });
    this.notice = html("p", { id: "lesson-notice", role: "status" });
    this.back = actionButton("Back", () => act("/api/lesson/previous"));
    this.next = actionButton("", () => this.proceed(), { id: "lesson-next", class: "primary" });
    this.list = offer.appendChild(html("div", {}));
    panel.append(
      html("div", { class: "title" }, this.title, this.counter),
      this.text,
      html("div", { class: "tools" }, this.back, this.next),
      this.notice,
    );
    world.on("begin", () => {
      this.pointed = undefined; // A new world recreates the elements, so highlight them again.
    });
    world.on("lesson", ({ position }) => {
      this.position = position;
      this.show();
    });
    world.on("pace", () => this.show());
  }

  async load() {
    const { lessons } = await ask("/api/lessons");
    this.lessons = lessons;
    this.menu.hidden = this.offer.hidden = !lessons.length;
    this.list.replaceChildren(
      ...lessons.map(({ name, number, title }) =>
        html("button", { type: "button", onclick: () => this.start(name) }, `${number}. ${title}`),
      ),
    );
    this.menu.replaceChildren(
      html("option", { value: "" }, "Free play"),
      ...lessons.map(({ name, number, title }) =>
        html("option", { value: name }, `Lesson ${number}: ${title}`),
      ),
    );
  }

  /** Start a lesson, or free play if `name` is null. */
  async start(name) {
    this.menu.value = this.position?.name ?? ""; // until the server has switched
    const what = name ? "Starting a lesson" : "Leaving the lesson";
    if (await this.confirmDiscard(what)) await this.act("/api/lesson", { name });
  }

  lesson() {
    return this.lessons.find(({ name }) => name === this.position?.name);
  }

  isLastStep() {
    return this.position.step === this.lesson().steps.length - 1;
  }

  nextLesson() {
    return this.lessons[this.lessons.indexOf(this.lesson()) + 1];
  }

  proceed() {
    if (this.isLastStep()) this.start(this.nextLesson()?.name ?? null);
    else this.act("/api/lesson/continue");
  }

  show() {
    const lesson = this.lesson();
    this.panel.hidden = !lesson;
    if (this.shownName !== lesson?.name) this.menu.value = lesson?.name ?? "";
    this.shownName = lesson?.name;
    if (!lesson) return this.highlight(null);
    const { step: number, request, is_at_step: isAtStep, is_on_hold: isOnHold } = this.position;
    const step = lesson.steps[number];
    const isRunning = !this.world.isPaused && !request && !isOnHold && !this.isLastStep();
    this.title.textContent = `${lesson.number}. ${lesson.title}`;
    this.counter.textContent = `${number + 1} of ${lesson.steps.length}`;
    if (this.text.textContent !== step.text) this.text.textContent = step.text; // ARIA live region
    this.panel.classList.toggle("is-running", isRunning);
    this.panel.classList.toggle("is-on-hold", isOnHold);
    this.showNotice(this.position.notice);
    setEnabled(this.back, number > 0 || !isAtStep);
    setEnabled(this.next, !isRunning);
    this.next.textContent = this.nextLabel(isRunning);
    this.highlight(isAtStep || request ? step : null);
  }

  showNotice(notice) {
    if (notice === this.shownNotice) return; // ARIA live region
    this.shownNotice = notice;
    this.notice.replaceChildren(...(notice ? withCode(visible(notice)) : []));
  }

  nextLabel(isRunning) {
    if (this.position.is_on_hold) return "Return to the lesson";
    if (this.isLastStep()) return this.nextLesson() ? "Next lesson" : "Free play";
    if (this.position.request) return "Do it for me";
    return isRunning ? "Running to the next step…" : "Continue";
  }

  highlight(step) {
    if (step === this.pointed) return;
    this.pointed = step;
    this.point(step?.highlight ?? [], step?.select ?? []);
  }
}
