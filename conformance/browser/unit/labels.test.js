import assert from "node:assert/strict";
import { test } from "node:test";
import { server } from "../../../internal/console/web/lib/api.js";

Object.assign(globalThis, { document: new EventTarget() }); // dom.js listens to it as it loads
const { noRows, realRange } = await import("../../../internal/console/web/pages/explore/labels.js");

/** @param {string} from @param {string[]} notes @returns {any} */
const answer = (from, ...notes) => ({ range: { from }, notes, zone: "Asia/Kolkata" });

// At 23:20, today's window was called "Last 24 hours", and the last hour was said to have no rows.
test("daily windows are labelled with their real range", (t) => {
  t.mock.method(server, "now", () => Date.parse("2026-01-31T23:20:00+05:30"));
  const today = answer("2026-01-31T00:00:00+05:30", "range: since 2026-01-31T00:00:00+05:30, because");
  assert.match(realRange({}, today, 86_400), /^Since 00:00 /);
  assert.match(noRows({}, today, 86_400), /^No rows since 00:00 /);
  const none = answer("2026-02-01T00:00:00+05:30", "range: no window of p:days begins in it");
  assert.equal(realRange({}, none, 3600), "No window began in the last hour");
  assert.match(noRows({}, none, 3600), /shorter than this chart's windows/);
  const exact = answer("2026-01-31T22:20:00+05:30");
  assert.equal(realRange({}, exact, 3600), "Last hour");
  assert.equal(noRows({}, exact, 3600), "No rows in the last hour");
});

// The revenue of the last seven days was called "All time".
test("a pipeline's filter by the clock is not all time", () => {
  /** @type {any} */
  const recent = { range: { by_clock: true }, notes: [], zone: "UTC" };
  assert.equal(realRange({}, recent), "Range set by the pipeline");
  recent.range.from = "2026-01-31T22:20:00Z";
  assert.equal(realRange({}, recent, 3600), "Last hour, within the pipeline's range");
});
