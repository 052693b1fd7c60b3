// Turns rows into the lines or bars of a chart, and into a table's current rows.

import { compare, MICROSECONDS, plain, valueName } from "./format.js";
import { periodMs } from "./period.js";
import { instant } from "./zone.js";

/** @import { Field, Row, Rows } from "../pages/pipeline/model.js" */

/** These stand for an axis that is not a column. */
export const EVENT_TIME = "(event time)";
export const ARRIVAL = "(arrival)";
const ONE_LINE = "(none)";
const AND = " + ";

const DAY_MS = 86_400_000;
/** A clock that was never set counts from 1970. */
export const EARLIEST_PLAUSIBLE_MS = Date.UTC(1971, 0);

/**
 * @typedef {object} Axes
 * @property {string} [x]
 * @property {string[]} y
 * @property {string[]} by the columns whose values each get a line or a bar
 * @property {string} [final] the column that is false in an open window
 */

/** @param {Field} field */
export function isNumber({ type }) {
  return /^(int|float|decimal)/.test(type);
}

/** @param {Field} field */
export function isTime({ type }) {
  return /^(timestamp|date)/.test(type);
}

/** Returns the unit of some columns, if all are durations. @param {Field[]} columns @param {string[]} names */
export function unitOf(columns, names) {
  return names.every((name) => columns.find((field) => field.name === name)?.duration) ? MICROSECONDS : undefined;
}

/** Counts the NaNs and infinities, which an answer has as text. @param {Pick<Rows, "columns" | "rows">} results @param {Axes} axes */
export function countNonFinite(results, axes) {
  return namedValues(results, axes).filter(({ value }) => /^(NaN|-?Infinity)$/.test(String(value))).length;
}

/**
 * Returns what each axis can be, the best guess first: a measure over the window's start, with a line for each key.
 * @param {Pick<Rows, "columns" | "rows" | "key">} results
 * @returns {Record<"x" | "y" | "by", string[]>}
 */
export function axisChoices({ columns, rows, key: tableKey }) {
  // A windowed aggregate is not a table, but it puts its keys before the window.
  const window = columns.findIndex((field) => field.name === "window_start");
  const key = window > 0 && !tableKey.length ? columns.slice(0, window).map((field) => field.name) : tableKey;
  /** @type {(test: (field: Field) => boolean) => string[]} */
  const names = (test) => columns.filter(test).map((field) => field.name);
  /** @param {string} name */
  const identifies = (name) => key.includes(name) || /(^|_)(id|rank|partition|offset)$/.test(name);
  const labels = names((field) => !isTime(field) && !/^(float|decimal)/.test(field.type));
  const texts = names((field) => /^(string|bool)/.test(field.type)).filter((name) => window >= 0 || !identifies(name));
  const eventTime = rows.some((row) => row.time) ? [EVENT_TIME] : [];
  // A formatted date is text, but a line for each day would have nothing to connect.
  /** @param {string} name */
  const isDate = (name) =>
    /^\d{4}-\d\d/.test(String(rows[0]?.values[columns.findIndex((field) => field.name === name)]));
  return {
    x: unique(
      names((field) => isTime(field) && field.name === "window_start"),
      names((field) => field.type.startsWith("timestamp") || (isTime(field) && key.includes(field.name))),
      eventTime,
      names(isTime),
      [ARRIVAL],
      names(isNumber),
    ),
    y: unique(
      names(isNumber).filter((name) => !identifies(name)),
      names(isNumber),
    ),
    by: unique(
      [key.filter((name) => labels.includes(name)).join(AND)].filter(Boolean),
      texts.filter((name) => !isDate(name)).slice(0, 1),
      [ONE_LINE],
      labels,
    ),
  };
}

/** Returns the columns that one of the choices for "by" names. @param {Field[]} columns @param {string} choice */
export function chosenColumns(columns, choice) {
  return columns.map(({ name }) => name).filter((name) => name === choice || choice.split(AND).includes(name));
}

/**
 * Returns the lines, the one with the largest values first. A row without a number on both axes is left out.
 * @param {Pick<Rows, "columns" | "rows" | "zone">} results @param {Axes} axes
 * @returns {import("../ui/chart.js").Series[]}
 */
export function toSeries({ columns, rows, zone }, axes) {
  const x = reader(columns, axes.x, zone);
  const final = columns.findIndex(({ name }) => name === axes.final);
  /** @type {Map<string, {name: string, points: number[][], weight: number, openFrom: number}>} */
  const lines = new Map();
  for (const { name, value, row } of namedValues({ columns, rows }, axes)) {
    const point = [x(row), Number(value ?? Number.NaN)];
    if (!point.every(Number.isFinite)) continue;
    const line = lines.get(name) ?? { name, points: [], weight: 0, openFrom: Infinity };
    line.points.push(point);
    line.weight += Math.abs(point[1]);
    if (row.values[final] === false) line.openFrom = Math.min(line.openFrom, point[0]);
    lines.set(name, line);
  }
  const ranked = [...lines.values()].sort((a, b) => b.weight - a.weight || compare(a.name, b.name));
  return ranked.map(({ name, points, openFrom }) => ({ name, openFrom, points: points.sort((a, b) => a[0] - b[0]) }));
}

/**
 * Returns each y of each row, with the name of its line or bar.
 * @param {Pick<Rows, "columns" | "rows">} results @param {Axes} axes
 */
export function namedValues({ columns, rows }, { y, by }) {
  const names = columns.map(({ name }) => name);
  return rows.flatMap((row) => {
    const key = by.map((name) => valueName(row.values[names.indexOf(name)]));
    return (row.deleted ? [] : y).map((column) => ({
      name: (key.length && y.length === 1 ? key : [...key, column]).join(", "),
      value: row.values[names.indexOf(column)],
      row,
    }));
  });
}

/**
 * Returns the milliseconds from one window to the next, or Infinity if x does not name windows.
 * @param {Pick<Rows, "columns" | "rows">} results @param {string} [x] @param {string} [period] such as "1m30s", if known
 */
export function windowStep({ columns, rows }, x, period = "") {
  const known = periodMs(period);
  if (known || !/^window_(start|end)$/.test(x ?? "")) return known || Infinity;
  const [start, end] = [reader(columns, "window_start"), reader(columns, "window_end")];
  const longest = rows.reduce((ms, row) => Math.max(ms, end(row) - start(row)), 0);
  return longest || leastDistance(rows.map(reader(columns, x)));
}

/** Returns how close two different numbers come, or Infinity. @param {number[]} numbers */
export function leastDistance(numbers) {
  const sorted = [...new Set(numbers)].filter(Number.isFinite).sort((a, b) => a - b);
  return sorted.slice(1).reduce((least, n, i) => Math.min(least, n - sorted[i]), Infinity);
}

/**
 * Returns the first and last time of an axis that a few misdated rows do not stretch. It begins with the middle 80 % of
 * the plausible times and with those of the last day, and takes in each neighbour that is near enough. A pause in the
 * past can be real, so it must be very long to end the axis. A forecast has no such gap, so it stays.
 * @param {number[]} times ascending @param {number} step between windows, or Infinity @param {number} now
 */
export function usualSpan(times, step, now) {
  const width = step < Infinity ? step : 0;
  const present = now + 60_000;
  const plausible = times.filter((at) => at >= EARLIEST_PLAUSIBLE_MS && at <= present);
  if (!plausible.length) return [-Infinity, Infinity];
  const tenth = Math.floor(plausible.length / 10);
  const current = plausible[plausible.length - 1] >= now - DAY_MS - width;
  let first = times.indexOf(plausible[tenth]);
  let last = times.indexOf(plausible[plausible.length - 1 - (current ? 0 : tenth)]);
  /** @param {number} i a neighbour @param {number} gap */
  function near(i, gap) {
    const span = times[last] - times[first] + 2 * width;
    return gap <= (times[i] > present ? span : Math.max(3 * span, 400 * DAY_MS));
  }
  for (;;) {
    if (first > 0 && near(first - 1, times[first] - times[first - 1])) first--;
    else if (last < times.length - 1 && near(last + 1, times[last + 1] - times[last])) last++;
    else return [times[first], times[last]];
  }
}

/**
 * Marks the points that an answer's range reports as unfinished or cut.
 * @param {import("../ui/chart.js").Series[]} series over the query's time @param {import("./query.js").Range} range
 */
export function markPartial(series, range) {
  const openFrom = range.open_from ? Date.parse(range.open_from) : Infinity;
  const cut = range.cut?.map(Date.parse);
  return series.map((s) => ({ ...s, cut, openFrom: Math.min(s.openFrom ?? Infinity, openFrom) }));
}

/**
 * Returns a stream's rows, newest first, or what a table's changes leave of it, by key.
 * @param {Omit<Rows, "skipped">} results
 */
export function currentRows({ columns, rows, table, key }) {
  if (!table) return rows.toReversed();
  /** @type {Map<string, Row>} */
  const latest = new Map();
  for (const row of rows) latest.set(plain(row.values.filter((_, i) => key.includes(columns[i].name))), row);
  const byKey = [...latest].sort(([a], [b]) => compare(a, b));
  return byKey.map(([, row]) => row).filter((row) => !row.deleted);
}

/**
 * Returns a function that reads a number, a time in milliseconds, or NaN.
 * @param {Field[]} columns @param {string} [axis] @param {string} [zone] in which a date begins
 * @returns {(row: Row) => number}
 */
export function reader(columns, axis, zone) {
  if (axis === ARRIVAL) return (row) => Number(row.seq);
  if (axis === EVENT_TIME) return (row) => Date.parse(row.time ?? "");
  const i = columns.findIndex(({ name }) => name === axis);
  if (columns[i]?.type.startsWith("date")) return (row) => instant(Date.parse(String(row.values[i])), zone);
  return i >= 0 && isTime(columns[i])
    ? (row) => Date.parse(String(row.values[i]))
    : (row) => Number(row.values[i] ?? Number.NaN);
}

/** @param {string[][]} lists */
function unique(...lists) {
  return [...new Set(lists.flat())];
}
