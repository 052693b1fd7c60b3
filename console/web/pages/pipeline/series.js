// Turns the results of a node into the lines of a chart, and into a table's current rows.

import { compare, plain } from "../../lib/format.js";

/** @import { Field, Row, Rows } from "./model.js" */

/** These stand for an axis that is not a column. */
export const EVENT_TIME = "(event time)";
export const ARRIVAL = "(arrival)";
const ONE_LINE = "(none)";
const AND = " + ";

/** @typedef {{x: string, y: string, by: string}} Axes by names the columns whose values each get a line */

/** @param {Field} field */
export function isNumber({ type }) {
  return /^(int|float|decimal)/.test(type);
}

/** @param {Field} field */
export function isTime({ type }) {
  return /^(timestamp|date)/.test(type);
}

/**
 * Returns what each axis can be, the best guess first: a measure over the window's start, with a line for each key.
 * @param {Pick<Rows, "columns" | "rows" | "key">} results
 * @returns {Record<keyof Axes, string[]>}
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

/**
 * Returns the lines, the one with the largest values first. A row without a number on both axes is left out.
 * @param {Pick<Rows, "columns" | "rows">} results @param {Axes} axes
 * @returns {import("../../ui/chart.js").Series[]}
 */
export function toSeries({ columns, rows }, axes) {
  const [x, y] = [axes.x, axes.y].map((name) => reader(columns, name));
  const by = columns.flatMap(({ name }, i) => (name === axes.by || axes.by.split(AND).includes(name) ? i : []));
  /** @type {Map<string, {name: string, points: number[][], weight: number}>} */
  const lines = new Map();
  for (const row of rows) {
    const point = [x(row), y(row)];
    if (row.deleted || !point.every(Number.isFinite)) continue;
    const name = by.length ? by.map((i) => plain(row.values[i])).join(", ") : axes.y;
    const line = lines.get(name) ?? { name, points: [], weight: 0 };
    line.points.push(point);
    line.weight += Math.abs(point[1]);
    lines.set(name, line);
  }
  const ranked = [...lines.values()].sort((a, b) => b.weight - a.weight || compare(a.name, b.name));
  return ranked.map(({ name, points }) => ({ name, points: points.sort((a, b) => a[0] - b[0]) }));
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

/** @param {Field[]} columns @param {string} axis @returns {(row: Row) => number} */
function reader(columns, axis) {
  if (axis === ARRIVAL) return (row) => Number(row.seq);
  if (axis === EVENT_TIME) return (row) => Date.parse(row.time ?? "");
  const i = columns.findIndex(({ name }) => name === axis);
  return isTime(columns[i]) ? (row) => Date.parse(String(row.values[i])) : (row) => Number(row.values[i] ?? Number.NaN);
}

/** @param {string[][]} lists */
function unique(...lists) {
  return [...new Set(lists.flat())];
}
