// Human-readable formatting of numbers, times and lists.

/** Format a time since the start of the run: 8.80 s, 12 min 5.2 s, 1 h 2 min 5 s. */
export function clock(seconds, digits = 2) {
  if (seconds < 120) return `${seconds.toFixed(digits)} s`;
  const unit = seconds < 3600 && digits > 1 ? 10 : 1; // a tenth of a second
  const whole = Math.round(seconds * unit) / unit;
  const parts = [
    [Math.floor(whole / 3600), "h"],
    [Math.floor(whole / 60) % 60, "min"],
    [Number((whole % 60).toFixed(1)), "s"],
  ];
  return parts
    .filter(([count]) => count)
    .map(([count, name]) => `${count} ${name}`)
    .join(" ");
}

/** Format a tick label for an axis that spans the given time range. */
export function axisLabel(at, from, to) {
  if (to <= 120) return clock(at, to - from < 1 ? 3 : to - from < 10 ? 1 : 0);
  const two = (value) => String(value).padStart(2, "0");
  const [hours, minutes] = [Math.floor(at / 3600), Math.floor(at / 60) % 60];
  const rest = to - from < 10 ? (at % 60).toFixed(1).padStart(4, "0") : two(Math.floor(at % 60));
  return hours ? `${hours}:${two(minutes)}:${rest}` : `${minutes}:${rest}`;
}

/** Format a duration with a precision that suits its size. */
export function span(seconds) {
  if (seconds >= 120) return clock(seconds);
  if (seconds < 1) return `${Math.round(seconds * 1000)} ms`;
  return `${Number(seconds.toFixed(seconds < 10 ? 1 : 0))} s`;
}

/** Format a measured duration as the terminal does (`show_seconds` in scenario/spec/units.py). */
export function duration(seconds) {
  const digits = (value) => Number(value.toPrecision(3));
  if (seconds > 0 && seconds < 0.9995) return `${digits(seconds * 1000)} ms`;
  if (seconds < 999.5) return `${digits(seconds)} s`;
  return seconds < 36_000 ? `${digits(seconds / 60)} min` : `${digits(seconds / 3600)} h`;
}

export const size = (bytes) =>
  bytes < 1000
    ? `${Math.round(bytes)} B`
    : bytes < 1e6
      ? `${Number((bytes / 1e3).toPrecision(3))} kB`
      : `${Number((bytes / 1e6).toPrecision(3))} MB`;

export const count = (number, one, many = `${one}s`) =>
  `${number.toLocaleString("en")} ${number === 1 ? one : many}`;

/** Format a list of names: "node-1, node-2 and 7 others". */
export function listed(names, most = 3) {
  if (names.length <= 1) return names.join("");
  if (names.length <= most) return `${names.slice(0, -1).join(", ")} and ${names.at(-1)}`;
  return `${names.slice(0, most - 1).join(", ")} and ${names.length - most + 1} others`;
}

/** Describe a refutation, to follow the name of the node. */
export function refutation({ claim, incarnation, isFromList, isRejoin }, accuser) {
  if (isRejoin) return `rejoins with incarnation ${incarnation}`;
  if (isFromList) return `corrects its entry in a peer's list with incarnation ${incarnation}`;
  const what = claim === "suspect" ? "suspicion" : "failure event";
  return `refutes the ${what}${accuser ? ` by ${accuser}` : ""}`;
}
