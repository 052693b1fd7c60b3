// Times on the clock of a pipeline or query, where its days begin. A zone that the browser lacks counts as UTC.

import { time } from "./format.js";

/** @type {Map<string, Intl.DateTimeFormat>} */
const formats = new Map();

/** Returns "UTC", or the like of "UTC+09:00". @param {number} ms */
export function offsetName(ms, timeZone = "UTC") {
  try {
    const format = formats.get(timeZone) ?? new Intl.DateTimeFormat("en", { timeZone, timeZoneName: "longOffset" });
    formats.set(timeZone, format);
    return format.format(ms).replace(/.*GMT(\+00:00$)?/, "UTC");
  } catch {
    return "UTC";
  }
}

/** Returns how far a zone is ahead of UTC. @param {number} ms @param {string} [zone] */
export function offsetMs(ms, zone) {
  const name = offsetName(ms, zone);
  const [hours, minutes = 0, seconds = 0] = name.slice(4).split(":").map(Number);
  return (name[3] === "+" ? 1000 : -1000) * (3600 * hours + 60 * minutes + seconds);
}

/** Returns the time at which a zone's clock shows what UTC shows at local. @param {number} local @param {string} [zone] */
export function instant(local, zone) {
  return local - offsetMs(local - offsetMs(local, zone), zone);
}

/** Returns "2026-01-01 21:00:03". @param {number} ms @param {string} [zone] */
export function localTime(ms, zone, milliseconds = false) {
  return time(ms + offsetMs(ms, zone), milliseconds);
}
