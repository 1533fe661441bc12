// The time of day: a cluster that runs has no beginning that its times could be counted from.

/** Seconds since the epoch as local time, with so many digits after the second. */
export function timeOfDay(seconds, digits = 0) {
  const moment = new Date(seconds * 1000);
  const clock = moment.toLocaleTimeString("en-GB");
  const rest = String(moment.getMilliseconds()).padStart(3, "0").slice(0, digits);
  return digits ? `${clock}.${rest}` : clock;
}

/** The same with the day before it, unless that is today. */
export const dayAndTime = (seconds, digits) =>
  seconds < midnight()
    ? `${new Date(seconds * 1000).toLocaleDateString("en-CA")} ${timeOfDay(seconds, digits)}`
    : timeOfDay(seconds, digits);

/** The last midnight, in seconds since the epoch. */
export const midnight = () => new Date().setHours(0, 0, 0, 0) / 1000;
