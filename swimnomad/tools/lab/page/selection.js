// The selected nodes: actions apply to them, and a single one is shown in detail.

export class NodeSelection {
  constructor() {
    this.numbers = new Set();
    this.isMulti = false; // whether a click adds to the selection, for devices without a Shift key
    this.changed = []; // listeners
  }

  has(number) {
    return this.numbers.has(number);
  }

  /** Replace the selection with these nodes, or add them to it. */
  set(numbers, isAdded = false) {
    this.numbers = new Set(isAdded ? [...this.numbers, ...numbers] : numbers);
    this.notify();
  }

  toggle(number) {
    if (!this.numbers.delete(number)) this.numbers.add(number);
    this.notify();
  }

  notify() {
    for (const listener of this.changed) listener();
  }
}
