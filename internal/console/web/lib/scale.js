// Chooses the ticks of a chart's axes.

import { compact, MICROSECONDS, quantity, withUnit } from "./format.js";
import { instant, localTime, offsetMs } from "./zone.js";

const HOUR_MS = 3_600_000;
const DAY_MS = 86_400_000;
const MONTH_MS = 30.44 * DAY_MS;
const TIME_STEPS_MS = [1, 2, 5, 10, 15, 30, 60, 120, 300, 600, 900, 1800, 3600, 7200, 10800, 21600, 43200].map(
  (s) => s * 1000,
);

/** @typedef {{at: number, text: string}} Tick */

/**
 * Returns about count round numbers that enclose min and max.
 * @param {number} min @param {number} max @param {number} count @param {number} minStep 1 gives whole numbers
 */
export function roundTicks(min, max, count, minStep = 0) {
  const step = Math.max(roundStep((max - min || 1) / count), minStep);
  const first = Math.floor(min / step);
  return multiples(step, first, Math.max(Math.ceil(max / step), first + 1));
}

/** Returns a different label for each of some round numbers. @param {number[]} ticks */
export function tickLabels(ticks, unit = "") {
  const durations = unit === MICROSECONDS ? ticks.map((at) => quantity(at, unit)) : [];
  return new Set(durations).size === ticks.length ? durations : ticks.map((at) => withUnit(compact(at), unit));
}

/**
 * Returns ticks between two numbers, abbreviated if that loses nothing.
 * @param {number} min @param {number} max @param {number} count @returns {Tick[]}
 */
export function numberTicks(min, max, count) {
  const ticks = roundTicks(min, max, count, max - min >= 2 ? 1 : 0).filter((at) => at >= min && at <= max);
  const format = ticks.every((at) => Number(at.toPrecision(3)) === at) ? compact : String;
  return ticks.map((at) => ({ at, text: format(at) }));
}

/**
 * Returns ticks between two times, at round times of day. Midnight is labelled with its date.
 * @param {number} minMs @param {number} maxMs @param {number} count @param {string} [zone] @returns {Tick[]}
 */
export function timeTicks(minMs, maxMs, count, zone) {
  const least = (maxMs - minMs || 1) / count;
  if (least > 5 * DAY_MS && maxMs - minMs >= 58 * DAY_MS) return monthTicks(minMs, maxMs, least / MONTH_MS, zone);
  const ofDay = maxMs - minMs < 2000 ? Math.ceil(roundStep(least)) : TIME_STEPS_MS.find((ms) => ms >= least);
  const step = ofDay ?? Math.ceil(roundStep(least / DAY_MS)) * DAY_MS;
  const length = step < 1000 && (maxMs > minMs || minMs % 1000) ? 12 : step < 60_000 ? 8 : 5;
  /** Short steps stay even when the clocks change, and long ones stay round. @param {number} ms */
  const offset = (ms) => offsetMs(step > HOUR_MS ? ms : minMs, zone);
  const [first, last] = [minMs, maxMs].map((ms) => (ms + offset(ms)) / step);
  return multiples(step, Math.ceil(first), Math.floor(last)).map((local) => {
    const at = local - offset(local - offset(local));
    const [date, clock = ""] = localTime(at, zone, true).split(" ");
    return { at, text: step >= DAY_MS || clock === "00:00:00.000" ? date : clock.slice(0, length) };
  });
}

/**
 * Returns ticks where months, quarters or years begin.
 * @param {number} minMs @param {number} maxMs @param {number} least months between two @param {string} [zone]
 */
function monthTicks(minMs, maxMs, least, zone) {
  const step = [1, 2, 3, 6, 12].find((months) => months >= least) ?? 12 * roundStep(least / 12);
  const [first, last] = [minMs, maxMs].map((ms) => {
    const local = new Date(ms + offsetMs(ms, zone));
    return Math.floor((12 * local.getUTCFullYear() + local.getUTCMonth()) / step);
  });
  return multiples(step, first, last)
    .map((month) => new Date(0).setUTCFullYear(0, month))
    .map((local) => ({ at: instant(local, zone), text: localTime(local).slice(0, step < 12 ? 7 : 4) }))
    .filter(({ at }) => at >= minMs);
}

/** Returns the least of 1, 2, 5, 10, 20… that is not below n. @param {number} n */
function roundStep(n) {
  const power = 10 ** Math.floor(Math.log10(n));
  return power * ([1, 2, 5].find((factor) => factor * power >= n) ?? 10);
}

/** @param {number} step @param {number} first @param {number} last */
function multiples(step, first, last) {
  return Array.from({ length: last - first + 1 }, (_, i) => Number(((first + i) * step).toPrecision(15)));
}
