// Selects the recorded packets that involve a member, and lays them out.

const GAP = 1; // s without a packet that separate two windows

/** Return the time windows in which packets were recorded. */
export function findWindows(messages) {
  const windows = [];
  for (const one of messages) {
    const last = windows.at(-1);
    if (last && one.at - last.to <= GAP) last.to = one.at;
    else windows.push({ from: one.at, to: one.at });
  }
  return windows;
}

const escaped = (words) => words.replace(/[.*+?^${}()|[\]\\]/g, "\\$&");

const namesOf = (node) =>
  new RegExp(`(?<![\\w.-])(${escaped(node.short)}|${escaped(node.name)})(?![\\w-])`);

/** Return a packet's labels, longest first. Messages about the member or probe come first. */
export function wordings({ contents, transport, appBytes }, node) {
  if (appBytes !== null) return [appBytes ? `${appBytes} B ${contents}` : `${contents}`];
  if (!contents.length) return [transport];
  const name = namesOf(node);
  const isTold = (words) => /#\d/.test(words) || name.test(words);
  const told = contents.some(isTold) ? contents.filter(isTold) : contents.slice(0, 1);
  const rest = contents.length - told.length;
  const say = (change) => [...told.map(change), ...(rest ? [`${rest} more`] : [])].join(" + ");
  const brief = (words) => words.replace(/ \(incarnation \d+\)$/, "");
  const briefer = (words) => brief(words).replace(/ by \S+$/, "");
  return [
    say((words) => words),
    say(brief),
    say(briefer),
    briefer(told.at(-1)),
    briefer(told.at(-1)).replace(name, "").trim(),
  ];
}

/**
 * Return the packets sent to or from a member, those that mention it, and their replies. A reply to
 * an indirect probe contains only its sequence number.
 */
export function packetsAbout(messages, node) {
  const name = namesOf(node);
  const asked = new Set();
  const key = ({ from, to }, words) => {
    const number = /#(\d+)/.exec(words)?.[1];
    return number && `${Math.min(from, to)} ${Math.max(from, to)} ${number}`;
  };
  return messages.filter((one) => {
    const naming = one.contents.filter((words) => name.test(words));
    for (const words of naming) if (key(one, words)) asked.add(key(one, words));
    return (
      one.from === node.number ||
      one.to === node.number ||
      naming.length > 0 ||
      one.contents.some((words) => asked.has(key(one, words)))
    );
  });
}

/** Return the nodes with the most packets, with the accuser first and the member last. */
export function columnsOf(packets, node, accuser, most) {
  const parts = new Map();
  for (const { from, to } of packets) {
    for (const one of [from, to]) parts.set(one, (parts.get(one) ?? 0) + 1);
  }
  parts.delete(node.number);
  const hasAccuser = parts.delete(accuser);
  const others = [...parts]
    .sort((one, other) => other[1] - one[1])
    .map(([number]) => number)
    .slice(0, most - 1 - Number(hasAccuser))
    .sort((one, other) => one - other);
  return [...(hasAccuser ? [accuser] : []), ...others, node.number];
}

const NEAR = 0.005; // s between a change of status and a packet that belongs to it
const CLAIMS = { suspect: "suspect", failed: "dead", left: "dead", alive: "alive" };

/** Return whether a point is a packet that caused a note's change of status, or that spreads it. */
function belongsTo({ on, at, state }, { kind, at: time, packet }, name) {
  if (!packet || Math.abs(time - at) > NEAR) return false;
  if ((kind === "send" ? packet.from : packet.to) !== on) return false;
  const refuting = kind === "send" ? ["alive"] : ["suspect", "dead"];
  const claims = state === "refutes" ? refuting : [CLAIMS[state]];
  return packet.contents.some((words) => {
    const [claim, subject] = words.split(" ");
    return claims.includes(claim) && name.test(subject);
  });
}

/**
 * Return the points of packets and the notes on a member, with each cause before its effect. Times
 * alone do not give that order, because those of notes are rounded to milliseconds.
 */
export function inCausalOrder(points, notes, node) {
  const byTime = (one, other) => one.at - other.at;
  const ordered = points.toSorted(byTime);
  for (const note of notes) {
    const place = ordered.findIndex((point) => belongsTo(note, point, namesOf(node)));
    const { at, kind } = ordered[place] ?? note;
    const index = place < 0 ? ordered.length : place + Number(kind === "arrive");
    ordered.splice(index, 0, Object.assign(note, { at }));
  }
  return ordered.sort(byTime);
}

const LEAST = { send: 20, arrive: 7, note: 18 }; // px; minimum distance from the previous event
const MOST = 44; // px; maximum height of an idle period
const PACE = 250; // px per second

/**
 * Assign y positions to ordered events, compressing idle periods and spreading simultaneous ones so
 * that every packet is legible. Return the positions and the idle periods.
 */
export function spread(points, top) {
  const places = new Map();
  const gaps = [];
  let y = top;
  let before = null;
  for (const point of points) {
    const passed = before === null ? 0 : point.at - before;
    const wanted = passed * PACE;
    const step = Math.max(LEAST[point.kind], Math.min(wanted, MOST));
    if (wanted > MOST) gaps.push({ y: y + step / 2, passed });
    y += step;
    before = point.at;
    places.set(point, y);
  }
  return { places, gaps, bottom: y };
}
