// A tooltip that follows the pointer.

import { html } from "./draw.js";

export class Tip {
  /** Attach a tooltip. `describe(event)` returns its lines, or none to hide it. */
  constructor(frame, describe) {
    this.element = html("div", { class: "tip", hidden: true });
    frame.addEventListener("pointermove", (event) => this.show(event, describe(event)));
    for (const ending of ["pointerleave", "pointercancel"]) {
      frame.addEventListener(ending, () => {
        this.element.hidden = true;
      });
    }
  }

  show({ clientX, clientY }, lines) {
    const { element } = this;
    element.hidden = !lines.length;
    element.replaceChildren(...lines.map((one) => html("div", {}, one)));
    const { offsetWidth: width, offsetHeight: height } = element;
    const isLow = clientY + height + 24 > innerHeight;
    element.style.left = `${Math.max(Math.min(clientX + 14, innerWidth - width - 8), 4)}px`;
    element.style.top = `${isLow ? clientY - height - 12 : clientY + 16}px`;
  }
}
