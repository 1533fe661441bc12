// Questions and orders to the agent that serves this page, with the reader's token.

const PATIENCE = 15_000; // ms: an agent gives up after 5 s if nobody leads its region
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

/** Have the agent change something; `body` is sent as JSON. */
export const order = (method, path, body) =>
  request(path, { method, body: body && JSON.stringify(body), signal: AbortSignal.timeout(PATIENCE) });

/** Values of an endless answer, one a line; null for an empty line, which is a sign of life. */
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

/** Something that is asked for again and again, never twice at the same time. */
export class Part {
  constructor(load, value, tell) {
    this.load = load;
    this.value = value; // the latest
    this.tell = tell; // called after each answer
    this.error = null; // why the latest question had none
    this.isKnown = false; // whether any question had an answer
  }

  /** Ask; a question that is under way may miss what has just happened, so another follows it. */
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
