// Says what the figures of an answer are: their range, and whether they are exact and whole.

import { server } from "../../lib/api.js";
import { set } from "../../lib/dom.js";
import { plural } from "../../lib/format.js";
import { startsElsewhere } from "../../lib/query.js";
import { localTime, offsetName } from "../../lib/zone.js";
import { badge } from "../../ui/parts.js";

/** @import { Answer, Parameters } from "../../lib/query.js" */

const UNITS = Object.entries({ day: 86_400, hour: 3600, minute: 60 });
const LABELS = /** @type {const} */ ([
  ["incomplete", /^incomplete: /, "Incomplete", "warn"],
  ["range", /^range: the windows of .* do not fit /, "Inexact periods", "warn"],
  ["estimated", /^estimated: /, "Estimated", "info"],
  ["unfinished", /^unfinished: /, "Unfinished", undefined],
]);
/** The conditions of a SELECT, roughly. */
const CONDITION = /\b(where|having|qualify)\b.*?(?=\b(group|order)\s+by\b|$)/gis;

/** Returns "hour" or "7 days". @param {number} seconds */
export function lengthName(seconds) {
  const [name, length] = UNITS.find(([, length]) => seconds % length === 0) ?? ["second", 1];
  if (seconds === length) return name === "day" ? "24 hours" : name;
  return plural(seconds / length, name);
}

/** @param {number} seconds 0 for no limit */
export function rangeName(seconds) {
  return seconds ? `Last ${lengthName(seconds)}` : "All time";
}

/**
 * Names the time that an answer covers.
 * @param {Parameters} query @param {Answer} answer @param {number} seconds the range that was asked for, if it ends now
 * @param {(string | undefined)[]} times the sources' time columns
 */
export function realRange(query, answer, seconds = 0, times = []) {
  const conditions = query.sql?.match(CONDITION) ?? [query.where, query.having];
  const words = conditions
    .join(" ")
    .toLowerCase()
    .split(/[^\p{L}\d_]+/u);
  const timeWords = [...times, answer.time, "window_start", "window_end", "now", "interval", "current_date"];
  const filtered = timeWords.some((word) => word && words.includes(word.toLowerCase()));
  const bounds = boundsName(answer, seconds);
  if (!filtered && !answer.range.by_clock) return bounds || "All time";
  const owner = filtered ? "query" : "pipeline";
  return bounds ? `${bounds}, within the ${owner}'s range` : `Range set by the ${owner}`;
}

/** @param {Answer} answer @param {number} seconds */
function boundsName(answer, seconds) {
  const { from, to } = answer.range;
  const [start, end] = [from, to].map((at) => at && shortClock(at, answer.zone));
  if (!from) return end && `Before ${end}`;
  if (end) return `${start} to ${end}`;
  if (seconds && !startsElsewhere(answer)) return rangeName(seconds);
  return seconds && Date.parse(from) > server.now()
    ? `No window began in the last ${lengthName(seconds)}`
    : `Since ${start}`;
}

/** Says in which time an answer has found nothing. @param {Parameters} query @param {Answer} answer @param {number} seconds */
export function noRows(query, answer, seconds) {
  const none = query.match ? "No matching rows" : "No rows";
  const { from = "" } = answer.range;
  if (!seconds) return `${none} yet`;
  if (!startsElsewhere(answer)) return `${none} in the last ${lengthName(seconds)}`;
  if (Date.parse(from) > server.now()) return "The range is shorter than this chart's windows";
  return `${none} since ${shortClock(from, answer.zone)}`;
}

/** Returns a badge for each way in which the figures are not final and exact. @param {Answer} answer */
export function figureLabels(answer) {
  return LABELS.flatMap(([kind, pattern, text, tone]) => {
    const title = answer.notes.filter((note) => pattern.test(note)).join("\n");
    return title ? set(badge(text, tone), { title, "data-kind": kind }) : [];
  });
}

/** Returns a time, with its date unless that is today. @param {number | string} at @param {string} [zone] */
export function clock(at, zone) {
  const ms = new Date(at).getTime();
  if (Number.isNaN(ms)) return String(at);
  return `${localTime(ms, zone).replace(localTime(server.now(), zone).slice(0, 11), "")} ${offsetName(ms, zone)}`;
}

/** Is clock without seconds that are zero. @param {number | string} at @param {string} [zone] */
export function shortClock(at, zone) {
  return clock(at, zone).replace(":00 ", " ");
}
