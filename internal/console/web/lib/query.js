// The client of /v1/query.

import { get, server, url } from "./api.js";
import { reader } from "./series.js";

/** @import { Rows } from "../pages/pipeline/model.js" */
/** @typedef {Record<string, string>} Parameters */
/** @typedef {{from?: string, to?: string, by_clock?: boolean, open_from?: string, cut?: string[]}} Range what the figures really cover */
/** @typedef {Rows & {range: Range, notes: string[], time?: string, counts: {read: number, skipped: number}}} Answer */

export const REFRESH_MS = 5000;

/** Accepts the answer that another viewer has got since this one's last refresh. */
export const SHARED = { "Cache-Control": `max-age=${REFRESH_MS / 1000}` };

/** Ends a range at the server's present, as a "from" that is a duration ago does by itself. */
export const UNTIL_NOW = { to: "now" };

/** A rewind or a rebuild changes closed windows too, so every so many refreshes read the whole range. */
export const WHOLE_EVERY = 12;

/** Tells a note that doubts the answer's figures. @param {string} note */
export const isWarning = (note) => note.startsWith("figures can be wrong");

/** Reports whether an answer lacks rows because they are dated in the future. @param {Answer} answer */
export const lacksFuture = (answer) => answer.notes.some((note) => note.startsWith("range: rows that are dated in"));

/** Returns the notes of a kind, one on a line. @param {Answer} answer @param {"incomplete" | "estimated" | "unfinished" | "range"} kind */
export const notesOn = (answer, kind) => answer.notes.filter((note) => note.startsWith(`${kind}: `)).join("\n");

/** Reports whether an answer's real start is not the one that was asked for. @param {Answer} answer */
export const startsElsewhere = (answer) => answer.notes.some((note) => /^range: (since|no window) /.test(note));

/** Tells a note that still holds when only the newest rows are read again. @param {string} note */
const lasts = (note) => isWarning(note) || /^(incomplete:|estimated:|range: since) /.test(note);

/** Joins the values of a repeated parameter, which means the same. @param {URLSearchParams} search @returns {Parameters} */
export function parametersOf(search) {
  const pairs = [...search.keys()].map((name) => [name, search.getAll(name).join(", ")]);
  return Object.fromEntries(pairs.filter(([, value]) => value));
}

/**
 * @param {Parameters} query @param {AbortSignal} signal @param {Record<string, string>} [headers]
 * @returns {Promise<Answer>}
 */
export async function ask(query, signal, headers) {
  /** @type {Omit<Answer, "rows"> & {rows: Record<string, unknown>[]}} */
  const answer = await get(url(["query"], query), signal, headers);
  const rows = answer.rows.map((row, i) => ({
    seq: answer.rows.length - i,
    values: answer.columns.map(({ name }) => valueAt(row, name)),
  }));
  return { ...answer, rows, key: answer.key ?? [], range: answer.range ?? {}, table: false };
}

/** The column "user.id" is either a key of the row, or one in its object "user". @param {any} row @param {string} name @returns {unknown} */
function valueAt(row, name) {
  if (row == null || Object.hasOwn(row, name)) return row?.[name];
  const outer = Object.keys(row).find((key) => name.startsWith(`${key}.`));
  return outer && valueAt(row[outer], name.slice(outer.length + 1));
}

/** RepeatedQuery keeps the closed windows of its last answer, and asks only for the rest. */
export class RepeatedQuery {
  #query;
  #windows;
  #asked = 0;
  /** @type {Answer | undefined} */
  #last;

  /**
   * @param {Parameters} query if it has both windows and a limit, it must put the newest rows first
   * @param {object} windows
   * @param {string} [windows.time] the column to which "from" applies; without it every answer is read whole
   * @param {string} [windows.final] without it all windows are closed
   * @param {number} [windows.lastSeconds] how far back the query's own "from" is
   */
  constructor(query, windows) {
    this.#query = query;
    this.#windows = windows;
  }

  /** @param {AbortSignal} signal */
  async ask(signal) {
    const kept = this.#asked % WHOLE_EVERY && !this.#startHasMoved() ? this.#closed() : null;
    const end = this.#windows.lastSeconds ? UNTIL_NOW : {};
    const query = kept ? { ...this.#query, ...end, from: new Date(kept.until).toISOString() } : this.#query;
    const answer = await ask(query, signal, this.#asked ? SHARED : {});
    const rows = [...answer.rows, ...(kept?.rows ?? [])].slice(0, Number(this.#query.limit ?? Infinity));
    this.#asked++;
    const ofKeptRows = kept ? (this.#last?.notes.filter(lasts) ?? []) : [];
    const notes = [...new Set([...answer.notes, ...ofKeptRows])];
    const range = kept ? { ...answer.range, from: this.#last?.range.from } : answer.range;
    this.#last = { ...answer, range, notes, rows: rows.map(({ values }, i) => ({ seq: rows.length - i, values })) };
    return this.#last;
  }

  /** Reports whether the first window has left the range. Only a whole answer has the new start. */
  #startHasMoved() {
    if (!this.#last || !startsElsewhere(this.#last)) return false;
    return Date.parse(this.#last.range.from ?? "") < server.now() - (this.#windows.lastSeconds ?? 0) * 1000;
  }

  /** Returns the rows before the oldest open window, or else before the newest, which may have been read in part. */
  #closed() {
    const { time, final, lastSeconds } = this.#windows;
    if (!this.#last || !time) return null;
    const [at, isFinal] = [reader(this.#last.columns, time), reader(this.#last.columns, final)];
    const start = lastSeconds ? server.now() - lastSeconds * 1000 : -Infinity;
    const rows = this.#last.rows.filter((row) => at(row) >= start);
    const newest = rows.reduce((ms, row) => Math.max(ms, at(row)), -Infinity);
    const until = rows.reduce((ms, row) => (isFinal(row) === 0 ? Math.min(ms, at(row)) : ms), newest);
    // A query seeks by the time of writing, so it would miss windows that are ahead of the clock.
    return rows.length && until <= server.now() ? { until, rows: rows.filter((row) => at(row) < until) } : null;
  }
}
