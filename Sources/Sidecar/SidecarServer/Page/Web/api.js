// The sidecar's API.

const SLOW_PERIOD_MS = 20000;     // Between two looks at what changes rarely.
const PATIENCE_MS = 10000;

/** An answer that reports an error, or none at all, which has the status 0. */
export class Problem extends Error {
  constructor(status, detail) {
    super(detail);
    this.status = status;
  }
}

export const api = {
  /** The flags that commands need for access, as pairs of name and file. */
  credentials: [],
  /** Where commands reach the sidecar, if the server says so, as `leasehold open` does. */
  address: null,
  token: null,
  remembered: new Map(),

  get(path) {
    return this.send(path, {});
  },

  post(path, fields) {
    return this.send(path, { method: 'POST', body: JSON.stringify(fields) });
  },

  async send(path, request) {
    const headers = this.token ? { authorization: `Bearer ${this.token}` } : {};
    let answer;
    try {
      answer = await fetch(path, { ...request, headers, cache: 'no-store', signal: AbortSignal.timeout(PATIENCE_MS) });
    } catch {
      throw new Problem(0, 'no answer');
    }
    const address = answer.headers.get('leasehold-api');
    if (address) this.address = decodeURIComponent(address);
    if (address) this.credentials = [...new URLSearchParams(answer.headers.get('leasehold-flags') ?? '')];
    let body;
    try {
      body = await answer.json();
    } catch {
      throw new Problem(answer.ok ? 502 : answer.status, 'the answer does not come from a sidecar');
    }
    if (!answer.ok) throw new Problem(answer.status, body.detail ?? answer.statusText);
    return body;
  },

  /** The last answer, or a new one when that is old. */
  async getRarely(path) {
    const last = this.remembered.get(path);
    if (last && performance.now() - last.at < SLOW_PERIOD_MS) return last.body;
    const body = await this.get(path);
    this.remembered.set(path, { body, at: performance.now() });
    return body;
  },

  /** Null if this sidecar does not know the path, because it is older than the page. */
  async getIfKnown(path) {
    try {
      return await this.getRarely(path);
    } catch (problem) {
      if (problem.status === 404) return null;
      throw problem;
    }
  },
};

/** The token comes with the address, as `#token=…`, which browsers do not send, or from the form. The tab keeps it. */
export function takeToken() {
  const given = /^#token=([\x21-\x7e]+?)(?:&(confirm=.+))?$/.exec(location.hash);
  if (given) {
    sessionStorage.setItem('token', given[1]);
    history.replaceState(null, '', location.pathname + (given[2] ? `#${given[2]}` : ''));
  }
  api.token = sessionStorage.getItem('token');
}

/** What `v1/caches` says of each cache, by its name. */
export const known = { caches: new Map() };

export const cachePath = (cache, rest) => `v1/caches/${encodeURIComponent(cache)}/${rest}`;
