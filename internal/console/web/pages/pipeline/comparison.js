// Finds a number's value in two periods that are alike: adjacent, of as many windows, and both finished.
// An unfinished period against a whole one would always look like a fall.

import { ApiError, server } from "../../lib/api.js";
import { plural } from "../../lib/format.js";
import { periodMs, shift } from "../../lib/period.js";
import { ask, notesOn, SHARED, UNTIL_NOW } from "../../lib/query.js";
import { EARLIEST_PLAUSIBLE_MS, reader } from "../../lib/series.js";
import { lengthName, shortClock } from "../explore/labels.js";
import { sourceOf } from "./model.js";

/** @import { Answer, Parameters } from "../../lib/query.js" */
/** @import { Reads } from "./tile.js" */

/**
 * @typedef {object} Periods
 * @property {Answer} recent
 * @property {Answer} before
 * @property {string} length of each, as in "7 days"
 * @property {string} until the end of the recent one; "" if it is the number's own period
 * @property {string} firstRow its time, if the sink's rows begin within the period before
 */
/** @typedef {Periods | string} Comparison a string says why there is none */

const READS_CLOCK = /\b(now\s*\(|current_(date|timestamp)\b|localtimestamp\b)/i;

/** @param {number} ms */
const iso = (ms) => new Date(ms).toISOString();

/**
 * @param {Reads} reads @param {Parameters} query @param {Answer} answer what the number shows @param {AbortSignal} signal
 * @returns {Promise<Comparison>}
 */
export async function comparePeriods(reads, query, answer, signal) {
  if (!answer.rows.length) return "there are no rows";
  if (!reads.chart.x && !answer.range.from) return "all time has no period before";
  if (READS_CLOCK.test(query.sql ?? "")) return "its SQL depends on the present time";
  try {
    return await readPeriods(reads, query, answer, signal);
  } catch (error) {
    if (!(error instanceof ApiError && error.status > 0)) throw error;
    return error.message;
  }
}

/** @param {Reads} reads @param {Parameters} query @param {Answer} answer @param {AbortSignal} signal */
async function readPeriods(reads, query, answer, signal) {
  const { chart, seconds } = reads;
  const { zone } = answer;
  const step = (chart.x ? chart.step : sinkStep(reads)) ?? "1s";
  const count = chart.x ? 1 : Math.max(1, Math.round((seconds * 1000) / periodMs(step)));
  const shown = chart.x ? reader(answer.columns, chart.x, zone)(answer.rows[0]) : Date.parse(answer.range.from ?? "");
  if (Number.isNaN(shown)) return "the row has no time";
  const ownEnd = shift(shown, count, step, zone);
  const since = shift(shown, -2 * count - 2, step, zone);
  const seen = await survey(reads, since, signal);
  if (Number.isNaN(seen.oldest)) return "neither period has rows";
  const { finished = chart.x ? server.now() : ownEnd } = seen;
  let end = chart.x ? ownEnd : finished;
  while (end > finished) end = shift(end, -1, step, zone);
  const [start, middle] = [-2, -1].map((n) => shift(end, n * count, step, zone));
  const length = periodName(count, step);
  const { oldest } = start < since ? await survey(reads, start, signal) : seen;
  if (oldest >= end) return "no window is finished yet";
  /** @param {number} from @param {number} to */
  const between = (from, to) => ask({ ...query, from: iso(from), to: iso(to) }, signal, SHARED);
  const own = end === ownEnd && !answer.range.cut?.length && !answer.range.open_from;
  const recent = own ? answer : await between(middle, end);
  const before = await between(start, middle);
  if (notesOn(before, "incomplete") || notesOn(recent, "incomplete"))
    return `rows of the previous ${length} may be missing`;
  if (oldest >= middle) return `no rows in the previous ${length}`;
  return {
    recent,
    before,
    length,
    until: own ? "" : shortClock(end, zone),
    firstRow: oldest > start ? shortClock(oldest, zone) : "",
  };
}

/** Returns the period from one of a sink's times to the next, if it has one. @param {Reads} reads */
function sinkStep({ sinks: [sink], time = sink.time }) {
  if (sink.columns.some(({ name, type }) => name === time && type.startsWith("date"))) return "1d";
  return time === sink.time ? sink.step : undefined;
}

/**
 * Returns the sink's oldest time since from, and the time before which its rows are final. Single events have no such time.
 * It ignores the chart's filters: that one city has no newer window does not make its last one current.
 * @param {Reads} reads @param {number} from @param {AbortSignal} signal
 * @returns {Promise<{oldest: number, finished?: number}>}
 */
async function survey(reads, from, signal) {
  const {
    pipeline,
    sinks: [sink],
    time = sink.time ?? "",
  } = reads;
  /** @param {string} name can be an expression */
  const column = (name) => (sink.columns.some((c) => c.name === name) ? `$env[${JSON.stringify(name)}]` : name);
  const at = column(time);
  const compute = `oldest: min(${at}), newest: max(${at})${sink.final ? `, open: min(${at}) where not ${column(sink.final)}` : ""}`;
  const since = sink.table ? Math.min(from, EARLIEST_PLAUSIBLE_MS) : from;
  const query = { source: sourceOf(pipeline, sink), time, from: iso(since), ...UNTIL_NOW, compute };
  const { columns, rows, zone } = await ask(query, signal, SHARED);
  const [oldest, newest, open] = ["oldest", "newest", "open"].map((name) => reader(columns, name, zone)(rows[0]));
  const step = sinkStep(reads);
  if (!Number.isNaN(open)) return { oldest, finished: open };
  if (!step) return { oldest, finished: sink.windows || sink.key?.includes(time) ? newest : undefined };
  const next = shift(newest, 1, step, zone);
  return { oldest, finished: next <= server.now() ? next : newest };
}

/** Returns "month" or "24 hours". @param {number} count @param {string} step */
function periodName(count, step) {
  const [, n, unit] = step.match(/^(\d+)\s*(d|w|mo|y)$/) ?? [];
  const name = { d: "day", w: "week", mo: "month", y: "year" }[unit];
  if (!name) return lengthName((count * periodMs(step)) / 1000);
  return count * Number(n) === 1 ? name : plural(count * Number(n), name);
}
