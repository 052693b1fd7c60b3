// Formats numbers and times. The result is the same in every locale, so that it can be pasted to a colleague:
// digits are grouped by spaces, which nobody takes for a decimal sign, and times are in UTC, as in the log.

import { isNumeric, stringify } from "./json.js";

/** @typedef {import("./json.js").Numeric | bigint | string | null | undefined} Amount */
/** @typedef {string | number | null | undefined} Instant RFC 3339, or milliseconds since 1970 */

/** NONE stands for a value that is not known. */
export const NONE = "–";

/** The unit of a column of durations. */
export const MICROSECONDS = "µs";

const CURRENCY = /^\p{Sc}$/u;
const collator = new Intl.Collator("en", { numeric: true });

/** Returns every digit: "1 234 567". @param {Amount} n */
export function integer(n) {
  if (n == null) return NONE;
  return String(typeof n === "number" ? Math.round(n) : n).replace(/\B(?=(\d{3})+$)/g, "\u202f");
}

/** Returns three significant digits: "1.23M". @param {Amount} n */
export function compact(n) {
  return n == null ? NONE : scaled(Number(n), 1000, ["", "k", "M", "G", "T", "P", "E"]);
}

/** Returns "$1 234.50" or "0.0123 ms". It rounds a long fraction, unless exact is set. @param {unknown} value */
export function quantity(value, unit = "", exact = false) {
  if (!isNumeric(value)) return plain(value ?? NONE);
  const n = Number(value);
  if (unit === MICROSECONDS && (!n || Math.abs(n) >= 1000)) return duration(n / 1e6);
  let text = String(value);
  if (!exact && /\.\d{5}|e/i.test(text)) text = Math.abs(n) < 1 ? String(Number(n.toPrecision(3))) : n.toFixed(2);
  if (CURRENCY.test(unit) && /\.\d$/.test(text)) text += "0";
  return withUnit(text.replace(/\d+/, integer), unit);
}

/**
 * Returns a quantity for the values of one chart, which gives all of them as many decimal places as any needs.
 * @param {unknown[]} values @returns {(value: unknown) => string}
 */
export function quantities(values, unit = "") {
  /** @param {string} text */
  const placesOf = (text) => text.match(/\.(\d+)(?![\de])/)?.[1].length ?? 0;
  const places = values.reduce((/** @type {number} */ most, v) => Math.max(most, placesOf(quantity(v, unit))), 0);
  return (value) => {
    const text = String(value);
    if (!places || !isNumeric(value) || unit === MICROSECONDS || /e/i.test(text)) return quantity(value, unit);
    const own = placesOf(text); // a double would round a long decimal, so that only gets zeros
    const fixed = own > places ? Number(value).toFixed(places) : text + (own ? "" : ".") + "0".repeat(places - own);
    return withUnit(fixed.replace(/\d+/, integer), unit);
  };
}

/** Puts a currency sign before a number, and any other unit after it. @param {string} number */
export function withUnit(number, unit = "") {
  if (CURRENCY.test(unit)) return number.replace(/^-?/, (sign) => sign + unit);
  return /^($|[%/])/.test(unit) ? number + unit : `${number}\u00a0${unit}`;
}

/** Returns "1.23k/s". A trickle is never shown as zero. @param {Amount} perSecond */
export function rate(perSecond) {
  if (perSecond == null) return NONE;
  const n = Number(perSecond);
  return n > 0 && n < 0.1 ? "<0.1/s" : `${compact(n.toFixed(n < 10 ? 1 : 0))}/s`;
}

/** Returns "1.5 MiB". @param {Amount} n */
export function bytes(n) {
  return n == null ? NONE : scaled(Number(n), 1024, [" B", " KiB", " MiB", " GiB", " TiB", " PiB", " EiB"]);
}

/** Returns "12%" for 0.12. @param {Amount} share */
export function percent(share) {
  return share == null ? NONE : `${Math.round(Number(share) * 100)}%`;
}

/** Returns "250 ms", "4.2 s" or the two largest units: "3 h 5 min". @param {Amount} seconds @returns {string} */
export function duration(seconds) {
  if (seconds == null) return NONE;
  const s = Number(seconds);
  if (s < 0) return `-${duration(-s)}`;
  if (s > 0 && s < 0.9995) return `${Number((s * 1000).toFixed(s < 0.01 ? 1 : 0))} ms`;
  if (s < 10) return `${Number(s.toFixed(1))} s`;
  const whole = Math.round(s);
  const counts = [whole / 86400, (whole / 3600) % 24, (whole / 60) % 60, whole % 60].map(Math.floor);
  const first = counts.findIndex(Boolean);
  const units = ["d", "h", "min", "s"];
  return counts.flatMap((n, i) => (n && i <= first + 1 ? `${n} ${units[i]}` : [])).join(" ");
}

/** Returns "2026-01-01 12:00:03" in UTC, with milliseconds if asked. @param {Instant} at */
export function time(at, milliseconds = false) {
  if (at == null) return NONE;
  const date = new Date(at);
  if (Number.isNaN(date.getTime())) return String(at);
  return date
    .toISOString()
    .replace("T", " ")
    .slice(0, milliseconds ? -1 : -5);
}

/**
 * Returns "5 s ago". Pass the server's time as now where it is known.
 * @param {Instant} at @param {string | number} now
 */
export function ago(at, now = Date.now()) {
  if (at == null) return NONE;
  const seconds = Math.floor((new Date(now).getTime() - new Date(at).getTime()) / 1000);
  return seconds < 2 ? "just now" : `${duration(seconds)} ago`;
}

/** Returns "1 row" or "2 rows". @param {Amount} n @param {string} one */
export function plural(n, one, many = `${one}s`) {
  return `${integer(n)} ${Number(n) === 1 ? one : many}`;
}

/** Returns a string as it is, and any other value as JSON. @param {unknown} value */
export function plain(value) {
  return typeof value === "string" ? value : stringify(value);
}

/** Is plain, but tells empty text and the text "null" from no value. @param {unknown} value */
export function valueName(value) {
  return value === "" || value === "null" ? stringify(value) : plain(value);
}

/** Cuts text to a length, never inside a character. @param {string} text @param {number} length */
export function clip(text, length) {
  return text.length <= length ? text : `${text.slice(0, length - 1).replace(/[\ud800-\udbff]$/, "")}…`;
}

/** Orders nulls first, numbers by value, and "topic-2" before "topic-10". @param {unknown} a @param {unknown} b */
export function compare(a, b) {
  if (a == null || b == null) return Number(b == null) - Number(a == null);
  if (!isNumeric(a) || !isNumeric(b)) return collator.compare(plain(a), plain(b));
  return Number(a) - Number(b) || Math.sign(Number(a)) * collator.compare(String(a), String(b));
}

/** @param {number} n @param {number} base @param {string[]} units @returns {string} */
function scaled(n, base, [unit, ...larger]) {
  if (Math.abs(n) >= 999.5 && larger.length) return scaled(n / base, base, larger);
  return `${Number(n.toPrecision(3))}${unit}`;
}
