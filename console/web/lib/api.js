// The client of /v1.

import { encode } from "./address.js";
import { parse, stringify } from "./json.js";
import { eventParser } from "./sse.js";

const RETRY_MS = 500;
const MAX_RETRY_MS = 5000;

/** Tells the shell that the server is "reachable" or "unreachable", or that the session is "unauthorized". */
export const connection = new EventTarget();

/** What pages know of the server. Its clock decides what "the last hour" is, and a screen on a wall may have another. */
export const server = { queries: false, needsLogin: false, aheadMs: 0, now: () => Date.now() + server.aheadMs };

/** ApiError is a failed request. Its message is a sentence for the reader. */
export class ApiError extends Error {
  /**
   * @param {number} status 0 if the server did not answer @param {string} message
   * @param {object} [problem]
   * @param {{from: number, to: number}} [problem.position] the code points at fault in an expression
   * @param {string} [problem.parameter] the part of a query that is at fault
   * @param {{name: string, console?: string}} [problem.worker] can answer instead
   */
  constructor(status, message, { position, parameter, worker } = {}) {
    super(message);
    this.status = status;
    this.position = position;
    this.parameter = parameter;
    this.worker = worker;
  }
}

/**
 * Returns the address of a resource.
 * @param {(string | number)[]} path @param {import("./address.js").Query} [query]
 */
export function url(path, query) {
  return `v1/${encode(path, query)}`;
}

/** @param {string} address @param {AbortSignal} [signal] @param {Record<string, string>} [headers] */
export async function get(address, signal, headers = {}) {
  return readJSON(await request(address, { signal, headers }));
}

/** @param {string} address @param {AbortSignal} signal */
export async function getFile(address, signal) {
  return (await request(address, { signal })).blob().catch(lost);
}

/** @param {string} method @param {string} address @param {unknown} [body] */
export async function send(method, address, body) {
  const headers = { "Content-Type": "application/json" };
  return readJSON(await request(address, { method, headers, body: body === undefined ? null : stringify(body) }));
}

/**
 * Gets a resource now and then repeatedly, while the tab is visible. See keepUp for errors.
 * @param {string | (() => string)} address @param {AbortSignal} signal
 * @param {(data: any) => unknown} onData may be async
 * @param {{everyMs?: number, onError?: (error: ApiError) => void}} [options]
 */
export function poll(address, signal, onData, { everyMs = 2000, onError } = {}) {
  const current = typeof address === "string" ? () => address : address;
  keepUp(signal, everyMs, async (visible) => onData(await get(current(), visible)), onError);
}

/**
 * Follows a stream of events while the tab is visible, and reconnects when it ends. The handler "open" is called
 * on each connection. See keepUp for errors.
 * @param {string | (() => string)} address a function can resume where the last connection ended
 * @param {AbortSignal} signal @param {Record<string, (data: any) => void>} handlers by event name
 * @param {(error: ApiError) => void} [onError]
 */
export function subscribe(address, signal, handlers, onError) {
  /** @param {AbortSignal} visible */
  async function listen(visible) {
    const init = { signal: visible, headers: { Accept: "text/event-stream" } };
    const { body } = await request(typeof address === "string" ? address : address(), init);
    const reader = body?.pipeThrough(new TextDecoderStream()).getReader();
    const feed = eventParser((name, data) => visible.aborted || handlers[name]?.(parse(data)));
    handlers.open?.(null);
    while (reader) {
      const { done, value } = await reader.read().catch(lost);
      if (done) return;
      feed(value);
    }
  }
  keepUp(signal, RETRY_MS, listen, onError);
}

/**
 * Repeats attempt until signal aborts, more slowly after failures. The server's refusals go to onError; the shell
 * reports a server that does not answer. Hiding the tab aborts the attempt: a browser has six connections per host
 * for all of its tabs, and a tap that nobody sees should cost the pipeline nothing.
 * @param {AbortSignal} signal @param {number} pauseMs @param {(visible: AbortSignal) => Promise<unknown>} attempt
 * @param {(error: ApiError) => void} [onError]
 */
export async function keepUp(signal, pauseMs, attempt, onError) {
  let backoffMs = 0;
  while (!signal.aborted) {
    const turn = new AbortController();
    document.addEventListener("visibilitychange", () => turn.abort(), { signal: turn.signal });
    signal.addEventListener("abort", () => turn.abort(), { signal: turn.signal });
    try {
      if (!document.hidden) await attempt(turn.signal);
      backoffMs = 0;
    } catch (error) {
      backoffMs = Math.min(backoffMs * 2 || RETRY_MS, MAX_RETRY_MS);
      if (turn.signal.aborted) continue;
      if (!(error instanceof ApiError)) reportError(error);
      else if (error.status) onError?.(error);
    }
    await sleep(Math.max(pauseMs, backoffMs), turn.signal);
    turn.abort();
  }
}

/** @param {string} address @param {RequestInit} init */
async function request(address, init) {
  const response = await fetch(address, init).catch(lost);
  connection.dispatchEvent(new Event("reachable"));
  server.aheadMs = Date.parse(response.headers.get("Date") ?? "") - Date.now() || 0;
  if (response.ok) return response;
  if (response.status === 401) connection.dispatchEvent(new Event("unauthorized"));
  const problem = await response.json().catch(() => null);
  throw new ApiError(
    response.status,
    problem?.detail ?? `The server answered with status ${response.status}.`,
    problem ?? {},
  );
}

/** @param {Response} response */
async function readJSON(response) {
  return parse((await response.text().catch(lost)) || "null");
}

/** @param {Error} error @returns {never} */
function lost(error) {
  if (error.name === "AbortError") throw error;
  connection.dispatchEvent(new Event("unreachable"));
  throw new ApiError(0, `Millrace does not answer at ${location.host}. Check that it is running.`);
}

/** @param {number} ms @param {AbortSignal} signal ends the sleep early */
function sleep(ms, signal) {
  return new Promise((resolve) => {
    setTimeout(resolve, signal.aborted ? 0 : ms);
    signal.addEventListener("abort", resolve);
  });
}
