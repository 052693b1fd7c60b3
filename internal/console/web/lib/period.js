// Periods as a pipeline writes them, such as "1m30s" or "1mo".

import { instant, offsetMs } from "./zone.js";

/** @type {Record<string, number>} Months and years vary, by less than it takes to make a gap. */
const UNIT_SECONDS = { ms: 0.001, s: 1, m: 60, h: 3600, d: 86_400, w: 604_800, mo: 2_630_000, y: 31_560_000 };

/** Returns the usual length of a period, or 0 for none. */
export function periodMs(period = "") {
  const parts = [...period.matchAll(/([\d.]+)\s*([a-z]+)/g)];
  return parts.reduce((ms, [, n, unit]) => ms + Number(n) * UNIT_SECONDS[unit] * 1000, 0);
}

/**
 * Returns the time that is n periods later. Days and longer periods follow the zone's calendar.
 * @param {number} ms @param {number} n @param {string} period @param {string} [zone]
 */
export function shift(ms, n, period, zone) {
  const [, count, unit] = period.match(/^(\d+)\s*(d|w|mo|y)$/) ?? [];
  if (!unit) return ms + n * periodMs(period);
  const local = new Date(ms + offsetMs(ms, zone));
  const months = { mo: 1, y: 12 }[unit];
  if (!months) return instant(local.getTime() + n * periodMs(period), zone);
  return instant(local.setUTCMonth(local.getUTCMonth() + n * months * Number(count)), zone);
}
