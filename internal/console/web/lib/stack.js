// Stacks series, so that each bar adds up to all of its rows.

/** @import { Series } from "../ui/chart.js" */

/** Returns a sum without the noise of binary fractions, which would show where values cancel. @param {number} a @param {number} b */
export function add(a, b) {
  const digits = 14 - Math.floor(Math.log10(Math.abs(a) + Math.abs(b)));
  return Number((a + b).toFixed(Math.min(Math.max(digits, 0), 100)));
}

/**
 * Returns at most so many series, with one point for each x. If there are more, the last is the sum of the rest.
 * @param {Series[]} series the largest first @param {number} most
 */
export function fold(series, most) {
  const own = series.slice(0, series.length > most ? most - 1 : most).map((s) => sum(s.name, [s]));
  const rest = series.slice(own.length);
  let name = `${rest.length} others`;
  while (own.some((s) => s.name === name)) name = `(${name})`;
  return rest.length ? [...own, sum(name, rest)] : own;
}

/** @param {string} name @param {Series[]} parts @returns {Series} */
function sum(name, parts) {
  /** @type {Map<number, number>} */
  const totals = new Map();
  for (const [x, y] of parts.flatMap((s) => s.points)) totals.set(x, add(totals.get(x) ?? 0, y));
  const openFrom = parts.reduce((x, s) => Math.min(x, s.openFrom ?? Infinity), Infinity);
  return { name, openFrom, cut: parts[0].cut, points: [...totals].sort(([a], [b]) => a - b) };
}

/**
 * Turns each point into [x, end, start]. Positive values pile up from zero, and negative ones down.
 * @param {Series[]} series @returns {Series[]}
 */
export function stack(series) {
  /** @type {Map<number, number>[]} */
  const [up, down] = [new Map(), new Map()];
  /** @param {number[]} point */
  function pile([x, y]) {
    const ends = y < 0 ? down : up;
    const start = ends.get(x) ?? 0;
    ends.set(x, start + y);
    return [x, start + y, start];
  }
  return series.map((s) => ({ ...s, points: s.points.map(pile) }));
}
