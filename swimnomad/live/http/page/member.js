// The page of one member: what this agent knows of it now.

import { html } from "./draw.js";
import { roundTrip, statusOf } from "./members.js";
import { visible } from "./record.js";
import { listed } from "./words.js";

/** Terms with their values; an empty one is left out. */
export function facts(rows) {
  const shown = Object.entries(rows).filter(([, value]) => value !== "" && value !== undefined);
  return html("dl", {}, shown.map(([term, value]) => {
    const words = value instanceof Node ? value : visible(value);
    return html("div", {}, html("dt", {}, term), html("dd", {}, words));
  }));
}

/**
 * All that is known of `member`.
 *
 * `members` are all of them, `address` is where its own agent shows its page, `isOwn` whether that
 * is the agent that was asked.
 */
export function memberPage(member, members, address, isOwn) {
  const { name, host, port, tags, incarnation, rtt, leads } = member;
  const known = facts({
    Status: statusOf(member),
    Raft: leads ? "leader" : "",
    Address: `${host}:${port}`,
    Region: tags.region,
    Datacenter: tags.dc,
    Incarnation: incarnation,
    "Round trip": roundTrip(rtt),
    "Its own page": isOwn ? "this one" : html("a", { href: address }, visible(address)),
  });
  const pairs = Object.entries(tags).sort().map(([tag, value]) => [visible(tag), value || "(empty)"]);
  return html(
    "div",
    {},
    html("h2", {}, `${visible(name)}, as this agent sees it`),
    known,
    suspicions(member, members),
    html("h3", {}, "Tags"),
    pairs.length ? facts(Object.fromEntries(pairs)) : html("p", { class: "faint" }, "None."),
  );
}

/** Who suspects a member, and what it suspects itself, as far as this agent knows. */
function suspicions({ name, status, accusers }, members) {
  const accused = members.filter((one) => one.accusers.includes(name)).map((one) => one.name);
  const names = (all) => visible(listed(all, 5));
  const found = [];
  if (status === "suspect") {
    const by = accusers.length ? names(accusers) : "a member that was not named";
    found.push(`Suspected by ${by}. It counts as failed when its time is up, unless it refutes.`);
  }
  if (accused.length) found.push(`It suspects ${names(accused)}.`);
  const told = found.length
    ? found.map((words) => html("p", {}, words))
    : html("p", { class: "faint" }, "None.");
  return html("div", {}, html("h3", {}, "Suspicions"), told);
}

/** What is shown of a name that no member has. */
export const strangerPage = (name) =>
  html(
    "div",
    {},
    html("h2", {}, visible(name)),
    html("p", {}, "This agent knows no such member: it has never joined, or was forgotten."),
  );
