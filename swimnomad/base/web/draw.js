// Helpers for SVG charts. Text is never parsed as markup, because the names and messages on these
// pages come from the network.

const SVG = "http://www.w3.org/2000/svg";

function make(element, attributes, children) {
  for (const [name, value] of Object.entries(attributes)) {
    if (value === null || value === undefined || value === false) continue;
    if (name.startsWith("on")) element.addEventListener(name.slice(2), value);
    else element.setAttribute(name, value === true ? "" : value);
  }
  element.append(...children.flat(Infinity).filter((child) => child !== null && child !== false));
  return element;
}

/** Create an HTML element; `on…` attributes become event listeners. */
export const html = (tag, attributes = {}, ...children) =>
  make(document.createElement(tag), attributes, children);

/** Return the parts of one of our messages, with each `term` in backticks as a code element. */
export const withCode = (message) =>
  message.split(/`([^`]+)`/).map((part, index) => (index % 2 ? html("code", {}, part) : part));

/** Return one of our messages without its backticks, for places that take only text. */
export const withoutCode = (message) => message.replace(/`([^`]+)`/g, "$1");

/** Create an SVG element. */
export const svg = (tag, attributes = {}, ...children) =>
  make(document.createElementNS(SVG, tag), attributes, children);

/** Create an SVG image that uses one unit per pixel and shrinks to fit when printed. */
export const picture = (width, height, label, ...children) =>
  svg(
    "svg",
    {
      viewBox: `0 0 ${width} ${height}`,
      width,
      height,
      role: "img",
      "aria-label": label,
    },
    ...children,
  );

export const rect = (x, y, width, height, className, attributes = {}) =>
  svg("rect", {
    x: round(x),
    y: round(y),
    width: round(Math.max(width, 0.5)),
    height: round(height),
    class: className,
    ...attributes,
  });

/** Rectangles merged into one path per class, which browsers draw a hundred times faster. */
export class Rects {
  constructor() {
    this.shapes = new Map();
  }

  add(x, y, width, height, className) {
    const [across, down] = [round(Math.max(width, 0.5)), round(height)];
    const shape = `M${round(x)} ${round(y)}h${across}v${down}h${-across}z`;
    this.shapes.set(className, (this.shapes.get(className) ?? "") + shape);
  }

  draw() {
    return [...this.shapes].map(([className, d]) => svg("path", { d, class: className }));
  }
}

export const line = (x1, y1, x2, y2, className, attributes = {}) =>
  svg("line", {
    x1: round(x1),
    y1: round(y1),
    x2: round(x2),
    y2: round(y2),
    class: className,
    ...attributes,
  });

export const text = (x, y, className, words, attributes = {}) =>
  svg("text", { x: round(x), y: round(y), class: className, ...attributes }, words);

/** Round a coordinate to two decimals, which keeps the document small. */
export const round = (value) => Math.round(value * 100) / 100;

const ruler = document.createElement("canvas").getContext("2d");

/** Return the width of a text at a font size of `size` px. */
export function textWidth(words, size = 12) {
  ruler.font = `${size}px system-ui, sans-serif`;
  return ruler.measureText(words).width;
}

/** Return the text, truncated with "…" if it is wider than `width`. */
export const fit = (words, width, size = 12) =>
  shorten(words, width, size, (kept) => `${words.slice(0, kept)}…`);

/** Like `fit`, but cut the middle: the names of replicas differ only at the end. */
export const fitName = (name, width, size = 12) =>
  shorten(name, width, size, (kept) => {
    const head = Math.floor(kept / 3);
    return `${name.slice(0, head)}…${name.slice(head - kept)}`;
  });

/** Return the text if it fits, or else the longest `cut(number of characters kept)` that does. */
function shorten(words, width, size, cut) {
  if (textWidth(words, size) <= width) return words;
  let low = 0;
  let high = words.length;
  while (low < high) {
    const middle = (low + high + 1) >> 1;
    if (textWidth(cut(middle), size) <= width) low = middle;
    else high = middle - 1;
  }
  return low ? cut(low) : "";
}

/** Return about `count` round tick values between two times. */
export function ticks(from, to, count) {
  const least = (to - from) / Math.max(count, 1);
  const steps = [
    0.001, 0.002, 0.005, 0.01, 0.02, 0.05, 0.1, 0.2, 0.5, 1, 2, 5, 10, 15, 30, 60, 120, 300, 600,
    900, 1800, 3600, 7200, 21600, 43200, 86400,
  ];
  const step = steps.find((one) => one >= least) ?? least;
  const found = [];
  for (let number = Math.ceil(from / step - 1e-9); number * step <= to + 1e-9; number++) {
    found.push(Number((number * step).toFixed(3)));
  }
  return found;
}

/** Return a rounded-up maximum for an axis that starts at 0. */
export function niceEnd(value) {
  const power = 10 ** Math.floor(Math.log10(Math.max(value, 1e-9)));
  return [1, 1.5, 2, 3, 4, 5, 6, 8, 10]
    .map((one) => one * power)
    .find((one) => one >= value * 0.999);
}
