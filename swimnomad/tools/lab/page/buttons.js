// Buttons that keep the keyboard's focus, and that a double click presses only once.

import { html } from "./draw.js";

/** Return a button whose action must not happen twice by accident. */
export function actionButton(label, act, attributes = {}) {
  const onclick = ({ detail: clicks }) => {
    if (clicks <= 1 && button.ariaDisabled !== "true") act();
  };
  const button = html("button", { type: "button", onclick, ...attributes }, label);
  return button;
}

/** The click handler for a submit button with the same property. */
export function ignoreRepeats(event) {
  if (event.detail > 1) event.preventDefault();
}

/** Enable or disable a button. A browser would take the focus from one that is `disabled`. */
export function setEnabled(button, isEnabled) {
  button.ariaDisabled = !isEnabled;
  button.disabled = !isEnabled && button !== document.activeElement;
}
