// Requests to the node. Paths are relative, so the page works behind a proxy under any prefix.

/** @import { Context, Parameters, Responses } from './types.js' */
import { queryString } from './place.js';

const TIMEOUT_MS = 10000;
const KEPT_RESPONSES_MAX = 200;
const NOT_RESPONDING = 'this node is not responding';

let token = '';

/**
 * Keeps the token for as long as this browser tab lives. Without an argument, takes the one that is kept.
 * @type {(entered?: string) => void}
 */
export function useToken(entered) {
  try {
    entered ??= sessionStorage.token;
    sessionStorage.token = entered ?? '';
  } catch {
    // A browser that refuses storage keeps the token until the next load.
  }
  // Pasting may add invisible characters. A header holds bytes, and a secret may be any text.
  const text = entered?.replace(/\p{Cc}|^[\s\p{Cf}]+|[\s\p{Cf}]+$/gu, '') ?? '';
  token = String.fromCharCode(...new TextEncoder().encode(text));
}

export const hasToken = () => token !== '';

/** @type {(error: unknown) => boolean} */
export const needsToken = (error) => error instanceof HttpError && error.status === 401;

class HttpError extends Error {
  /**
   * @param {number} status
   * @param {string} body
   */
  constructor(status, body) {
    super(messageOf(body) || `status ${status}`);
    this.status = status;
  }
}

/** @type {(body: string) => string} */
function messageOf(body) {
  try {
    return String(JSON.parse(body).error ?? body);
  } catch {
    return body.trim();
  }
}

/** @type {(path: string, canceled: AbortSignal) => Promise<Response>} */
export async function get(path, canceled) {
  const signal = AbortSignal.any([canceled, AbortSignal.timeout(TIMEOUT_MS)]);
  const response = await fetch(path, { signal, cache: 'no-store', headers: token ? { authorization: `Bearer ${token}` } : {} })
    .catch(() => Promise.reject(new Error(NOT_RESPONDING)));
  if (!response.ok) throw new HttpError(response.status, await response.text());
  return response;
}

/** @type {Map<string, { body: any, unixMs: number }>} The last response for each URL, the oldest first. */
const kept = new Map();

export const forgetResponses = () => kept.clear();

/** @type {(path: string, parameters?: Parameters) => string} */
const urlOf = (path, parameters = {}) => `api/v1/${path}?${queryString(parameters)}`;

/** @type {(canceled: AbortSignal) => Context['api']} */
export const jsonApi = (canceled) => async (path, parameters) => {
  const url = urlOf(path, parameters);
  const body = await (await get(url, canceled)).json();
  kept.delete(url);
  kept.set(url, { body, unixMs: Date.now() });
  if (kept.size > KEPT_RESPONSES_MAX) kept.delete([...kept.keys()][0]);
  return body;
};

/**
 * Answers with the last responses, and adds the time of each to `times`. Other requests fail with `error`.
 * @type {(error: Error, times: number[]) => Context['api']}
 */
export const keptApi = (error, times) => async (path, parameters) => {
  const response = kept.get(urlOf(path, parameters));
  if (!response) throw error;
  times.push(response.unixMs);
  return response.body;
};

/**
 * Returns the error instead of throwing it, for a part of a view that the rest can do without.
 * @type {<Value>(request: Promise<Value>) => Promise<Value | Error>}
 */
export const optional = (request) => request.catch((/** @type {Error} */ error) => error);
