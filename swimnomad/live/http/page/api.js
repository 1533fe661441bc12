// Requests to the agent that serves this page, sent with the user's ACL token.

const PATIENCE = 15_000; // ms; an agent times out after 5 s if its region has no leader
const TOKEN = "token";

export class Refused extends Error {
  constructor(status, text) {
    super(text);
    this.status = status;
  }
}

export const hasToken = () => Boolean(sessionStorage.getItem(TOKEN));
export const useToken = (token) => sessionStorage.setItem(TOKEN, token);

async function request(path, options) {
  const token = sessionStorage.getItem(TOKEN);
  const headers = token ? { "X-Nomad-Token": token } : {};
  const answer = await fetch(path, { headers, ...options });
  if (!answer.ok) throw new Refused(answer.status, await answer.text());
  return answer;
}

export const ask = async (path, patience = PATIENCE) =>
  (await request(path, { signal: AbortSignal.timeout(patience) })).json();

/** Send a write request to the agent, with `body` as JSON. */
export const order = (method, path, body) =>
  request(path, { method, body: body && JSON.stringify(body), signal: AbortSignal.timeout(PATIENCE) });

/** Yield the values of a JSON Lines stream, and null for an empty line (a heartbeat). */
export async function* follow(path, signal) {
  const answer = await request(path, { signal });
  const reader = answer.body.pipeThrough(new TextDecoderStream()).getReader();
  let rest = "";
  for (;;) {
    const { value, done } = await reader.read();
    if (done) return;
    const lines = (rest + value).split("\n");
    rest = lines.pop();
    yield* lines.map((line) => (line.trim() ? JSON.parse(line) : null));
  }
}

/** A polled resource, with at most one request in flight. */
export class Part {
  constructor(load, value, tell) {
    this.load = load;
    this.value = value; // the latest response
    this.tell = tell; // called after each response
    this.error = null; // why the latest request failed
    this.isKnown = false; // whether any request has succeeded
  }

  /** Refresh the value. A request in flight may miss the latest change, so another follows it. */
  async update() {
    this.isWanted = true;
    if (this.isAsking) return;
    this.isAsking = true;
    while (this.isWanted) {
      this.isWanted = false;
      try {
        this.value = await this.load();
        this.error = null;
        this.isKnown = true;
      } catch (error) {
        this.error = error;
      }
      this.tell();
    }
    this.isAsking = false;
  }
}
