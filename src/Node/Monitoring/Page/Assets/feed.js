// The node gives up on its leader after 5 s.
const limitMs = 7000;

/** A moment on two clocks: the steady one may stand still while the device sleeps, the other be set. */
export function moment() {
  return { steady: performance.now(), wall: Date.now() };
}

export function ageMs({ steady, wall }) {
  return Math.max(performance.now() - steady, Date.now() - wall);
}

/** Fetches one path again and again, one request at a time. */
export class Feed {
  /** The last reply. It stays when a later request fails. */
  data = null;
  /** When the node began to gather that reply, at the earliest. */
  asOf = null;
  /** Why the last request failed: its HTTP status, or 0 without a reply, and a text. */
  failure = null;

  #source;
  #timer;
  #request;

  /** The source has the functions path(), pauseMs() and changed(). */
  constructor(source) {
    this.#source = source;
  }

  get isRunning() {
    return this.#request !== undefined;
  }

  stop() {
    clearTimeout(this.#timer);
    this.#request?.abort();
    this.#request = undefined;
  }

  /** Fetches now, in place of a request that is under way, and goes on from there. */
  async start() {
    this.stop();
    const request = this.#request = new AbortController();
    this.#timer = setTimeout(() => request.abort(), limitMs);
    const outcome = await this.#fetch(request.signal);
    if (request === this.#request) {
      clearTimeout(this.#timer);
      Object.assign(this, outcome);
      this.#timer = setTimeout(() => this.start(), this.#source.pauseMs());
      this.#source.changed();
    }
  }

  async #fetch(signal) {
    const sent = moment();
    try {
      // Not relative to the document: fetch refuses an address that has a login in it.
      const reply =
        await fetch(new URL(this.#source.path(), location.origin + location.pathname), { signal });
      if (!reply.ok) {
        const problem = await reply.json().catch(() => null);
        return { failure: { status: reply.status, text: problem?.detail ?? `HTTP status ${reply.status}` } };
      }

      const olderMs = Number(reply.headers.get('Qublk-Age-Ms'));
      const asOf = { steady: sent.steady - olderMs, wall: sent.wall - olderMs };
      return { data: await reply.json(), asOf, failure: null };
    } catch {
      return { failure: { status: 0, text: 'the node does not answer' } };
    }
  }
}
