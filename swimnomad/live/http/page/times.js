// Wall-clock times. Unlike a simulated run, a live cluster has no start time to count from.

/** Format a Unix time as local time, with the given number of fractional digits. */
export function timeOfDay(seconds, digits = 0) {
  const moment = new Date(seconds * 1000);
  const clock = moment.toLocaleTimeString("en-GB");
  const rest = String(moment.getMilliseconds()).padStart(3, "0").slice(0, digits);
  return digits ? `${clock}.${rest}` : clock;
}

/** Format a Unix time as local time, preceded by the date unless it is today. */
export const dayAndTime = (seconds, digits) =>
  seconds < midnight()
    ? `${new Date(seconds * 1000).toLocaleDateString("en-CA")} ${timeOfDay(seconds, digits)}`
    : timeOfDay(seconds, digits);

/** Return the most recent local midnight as a Unix time. */
export const midnight = () => new Date().setHours(0, 0, 0, 0) / 1000;
