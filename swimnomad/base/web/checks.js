// The three outcomes of a check, and how the pages show them.

/** The status, the mark on the timeline and the CSS class of each outcome, the worst first. */
export const CHECK_OUTCOMES = {
  failed: { status: "FAIL", mark: "✗", look: "bad" },
  unknown: { status: "UNKNOWN", mark: "?", look: "unknown" },
  passed: { status: "PASS", mark: "✓", look: "good" },
};

/** Return the outcome of a check in a record or a result. Older ones have no `unknown`. */
export function outcomeOf({ passed, unknown }) {
  if (passed) return "passed";
  return unknown ? "unknown" : "failed";
}

/** Return the checks in the order of `CHECK_OUTCOMES`. */
export function worstFirst(checks) {
  const kinds = Object.keys(CHECK_OUTCOMES);
  return kinds.flatMap((kind) => checks.filter(({ outcome }) => outcome === kind));
}

/** Return the checks that have the worst outcome among them. */
export function worstChecks(checks) {
  const ordered = worstFirst(checks);
  return ordered.filter(({ outcome }) => outcome === ordered[0].outcome);
}
