// The client of /v1.

import { encode } from "./address.js";
import { parse, stringify } from "./json.js";
import { eventParser } from "./sse.js";

const RETRY_MS = 500;
const MAX_RETRY_MS = 5000;
/** How long a request or a stream can be silent while the server waits for a log that is down. */
const SILENT_MS = 15_000;
/** The server ends a request after 20 seconds, so a longer silence means that the connection is cut. */
const CUT_MS = 25_000;
/** How long a request for the session can take. The server needs no log for it. */
export const PROMPT_MS = 5000;
/** How long the server has for an action. */
const ACTION_MS = 10_000;

/** @type {Set<Watchdog>} those that have heard nothing for too long */
const overdue = new Set();

/** Tells that the server is "reachable" or "unreachable", a connection is "cut", or the session is "unauthorized". */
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

/**
 * Logs in or out. For anything else use prepareAction.
 * @param {string} method @param {string} address @param {unknown} [body]
 * @param {{headers?: Record<string, string>, signal?: AbortSignal}} [options]
 */
export async function send(method, address, body, { headers, signal = AbortSignal.timeout(CUT_MS) } = {}) {
  const init = { method, signal, headers: { "Content-Type": "application/json", ...headers } };
  return readJSON(await request(address, { ...init, body: body === undefined ? null : stringify(body) }));
}

/**
 * Waits until the server answers, and returns a function that posts an action. A request cannot be taken back, and a
 * frozen server would obey it on waking. So none is sent to a silent server, and the server refuses one that arrives
 * after the page has given up.
 * @returns {Promise<(address: string, body?: unknown) => Promise<any>>}
 */
export async function prepareAction() {
  const { time } = await get(url(["session"]), AbortSignal.timeout(PROMPT_MS)).catch(explain("Nothing was changed."));
  const headers = { "Millrace-Deadline": new Date(Date.parse(time) + ACTION_MS).toISOString() };
  const unknown = explain("It will not act on this later, but may have done so already.");
  return (address, body) =>
    send("POST", address, body, { headers, signal: AbortSignal.timeout(ACTION_MS + 1000) }).catch(unknown);
}

/** Returns a handler that adds a sentence to the error of a server that does not answer. @param {string} outcome */
function explain(outcome) {
  return (/** @type {Error} */ error) => {
    throw error instanceof ApiError && !error.status ? new ApiError(0, `${error.message} ${outcome}`) : error;
  };
}

/** Reports whether the browser reaches another worker's console. @param {string} base @returns {Promise<boolean>} */
export function reaches(base) {
  const probe = new Worker("lib/probe.js");
  probe.postMessage(base);
  return new Promise((resolve) => {
    probe.onmessage = ({ data }) => resolve(data);
    probe.onerror = () => resolve(false);
  }).finally(() => probe.terminate());
}

/**
 * Gets a resource now and then repeatedly, while the tab is visible. See keepUp for errors.
 * @param {string | (() => string)} address @param {AbortSignal} signal
 * @param {(data: any) => unknown} onData may be async
 * @param {{everyMs?: number, silentMs?: number, onError?: (error: ApiError) => void}} [options]
 */
export function poll(address, signal, onData, { everyMs = 2000, silentMs, onError } = {}) {
  const current = typeof address === "string" ? () => address : address;
  const watchdog = new Watchdog(signal, silentMs);
  /** @param {AbortSignal} visible */
  const ask = async (visible) => onData(await watchdog.watch(() => get(current(), visible)));
  keepUp(signal, everyMs, ask, onError);
}

/**
 * Follows a stream of events while the tab is visible, and reconnects when it ends. The handler "open" is called
 * on each connection. See keepUp for errors.
 * @param {string | (() => string)} address a function can resume where the last connection ended
 * @param {AbortSignal} signal @param {Record<string, (data: any) => void>} handlers by event name
 * @param {(error: ApiError) => void} [onError]
 */
export function subscribe(address, signal, handlers, onError) {
  const watchdog = new Watchdog(signal);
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
      watchdog.heard();
      feed(value);
    }
  }
  keepUp(signal, RETRY_MS, (visible) => watchdog.watch(() => listen(visible)), onError);
}

/**
 * Watchdog notices that a poll or a stream is silent. A frozen server or a cut connection fails no request, and other
 * connections may work meanwhile, so the server counts as unreachable until this one hears again.
 */
class Watchdog {
  #silentMs;
  /** @type {ReturnType<typeof setTimeout>[]} */
  #timers = [];

  /** @param {AbortSignal} signal ends the poll or the stream */
  constructor(signal, silentMs = SILENT_MS) {
    this.#silentMs = silentMs;
    signal.addEventListener("abort", () => overdue.delete(this));
  }

  /**
   * Runs one attempt of keepUp.
   * @template T @param {() => Promise<T>} attempt
   */
  async watch(attempt) {
    this.#restart();
    try {
      const result = await attempt();
      this.heard();
      return result;
    } catch (error) {
      if (error instanceof ApiError && error.status) this.heard();
      throw error;
    } finally {
      this.#timers.forEach(clearTimeout);
    }
  }

  heard() {
    this.#restart();
    if (overdue.delete(this)) reached();
  }

  #restart() {
    this.#timers.forEach(clearTimeout);
    this.#timers = [
      setTimeout(() => {
        overdue.add(this);
        connection.dispatchEvent(new Event("unreachable"));
      }, this.#silentMs),
      setTimeout(() => connection.dispatchEvent(new Event("cut")), CUT_MS),
    ];
  }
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
    connection.addEventListener("cut", () => turn.abort(), { signal: turn.signal }); // its answer may never come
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
  if (response.status >= 502 && !response.headers.get("Content-Type")?.includes("json"))
    lost(new Error("a proxy answers"));
  reached();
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

function reached() {
  if (!overdue.size) connection.dispatchEvent(new Event("reachable"));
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
