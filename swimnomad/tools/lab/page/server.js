// Questions to the lab's server, and what it tells all the time.

// The address of the page has a token that other users of this machine do not know.
const token = new URLSearchParams(location.search).get("token") ?? "";

/** The server said no; the message is its sentence. */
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

/** Server-sent events; `EventSource` could not send the token as a header. */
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
    // A browser has only six connections to a server. One that broke has nothing to cancel.
    reader.cancel().catch(() => {});
  }
}
