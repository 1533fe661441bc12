// Requests to the lab's server, and its event stream.

// The page URL contains a token that keeps out other users of this machine.
const token = new URLSearchParams(location.search).get("token") ?? "";

/** A request that the server rejected, with the server's error message. */
export class Refused extends Error {}

async function request(path, options = {}) {
  const headers = { ...options.headers, "X-Lab-Token": token };
  const answer = await fetch(path, { ...options, headers });
  if (answer.ok) return answer;
  const { error } = await answer.json().catch(() => ({}));
  throw new Refused(error ?? `the server returned status ${answer.status}`);
}

export const ask = async (path) => (await request(path)).json();
export const askText = async (path) => (await request(path)).text();

export const tell = async (path, value = {}) => {
  const headers = { "Content-Type": "application/json" };
  const answer = await request(path, { method: "POST", headers, body: JSON.stringify(value) });
  return answer.json().catch(() => ({}));
};

/** Yield server-sent events. `EventSource` cannot send the token as a header. */
export async function* listen(path) {
  const answer = await request(path);
  const reader = answer.body.pipeThrough(new TextDecoderStream()).getReader();
  let rest = "";
  try {
    for (;;) {
      const { value, done } = await reader.read();
      if (done) return;
      const events = (rest + value).split("\n\n");
      rest = events.pop();
      for (const event of events) {
        const data = event.split("\n").filter((line) => line.startsWith("data:"));
        if (data.length) yield JSON.parse(data.map((line) => line.slice(5)).join("\n"));
      }
    }
  } finally {
    // Browsers allow only six connections per server. Cancelling a broken one fails harmlessly.
    reader.cancel().catch(() => {});
  }
}
