import assert from "node:assert/strict";
import { test } from "node:test";
import { shift } from "../../../internal/console/web/lib/period.js";
import { roundTicks, timeTicks } from "../../../internal/console/web/lib/scale.js";
import {
  ARRIVAL,
  axisChoices,
  currentRows,
  toSeries,
  usualSpan,
  windowStep,
} from "../../../internal/console/web/lib/series.js";
import { fold, stack } from "../../../internal/console/web/lib/stack.js";

/** @param {Record<string, string>} schema */
const fields = (schema) => Object.entries(schema).map(([name, type]) => ({ name, type }));

/** @param {unknown[][]} rows */
const numbered = (...rows) => rows.map((values, i) => ({ seq: i + 1, values }));

test("ticks are round and enclose the values", () => {
  assert.deepEqual(roundTicks(0, 0.29, 3), [0, 0.1, 0.2, 0.3]);
  assert.deepEqual(roundTicks(-30, 120, 4), [-50, 0, 50, 100, 150]);
  assert.deepEqual(roundTicks(0, 0, 4, 1), [0, 1]);
});

test("only times far from all others are left off an axis", () => {
  const dayMs = 86_400_000;
  const now = Date.parse("2027-01-10T12:00Z");
  /** @param {string} first @param {number} count */
  const days = (first, count = 1) => Array.from({ length: count }, (_, i) => Date.parse(first) + i * dayMs);
  /** @type {Record<string, [number[], number[]]>} the times that are drawn, and the others */
  const cases = {
    "a single day": [days("2027-01-10"), [0, ...days("2072-03-01")]],
    "clocks that run on": [days("2027-01-08", 3), [...days("1970-01-01", 9), ...days("2028-01-08", 3)]],
    "old data": [days("2019-01-01", 31), [...days("2008-12-31"), ...days("2026-05-01"), ...days("2088-01-24")]],
    "a pause": [[...days("2026-03-01"), ...days("2027-01-09", 2)], []],
    "old data and today": [[...days("2019-01-01", 31), ...days("2027-01-10")], []],
    "a forecast": [days("2027-01-10", 90), []],
    "only the future": [[...days("2030-01-01"), ...days("2072-03-01")], []],
    "the sixties": [days("1960-01-01", 4100), []],
  };
  for (const [name, [drawn, strays]] of Object.entries(cases)) {
    const times = [...drawn, ...strays].sort((a, b) => a - b);
    const [first, last] = usualSpan(times, dayMs, now);
    const within = times.filter((at) => at >= first && at <= last);
    assert.deepEqual(within, drawn, name);
  }
});

test("a time axis names the day at midnight", () => {
  const ticks = timeTicks(Date.parse("2026-01-01T22:40Z"), Date.parse("2026-01-02T01:10Z"), 4);
  assert.deepEqual(
    ticks.map((tick) => tick.text),
    ["23:00", "2026-01-02", "01:00"],
  );
});

test("the default chart is a measure over time, with a line per key", () => {
  /** @param {Record<string, string>} schema @param {string[]} key */
  const guess = (schema, key = []) =>
    Object.values(axisChoices({ columns: fields(schema), rows: [], key })).map(([best]) => best);
  const time = "timestamp(ms)";
  assert.deepEqual(guess({ last: time, window_start: time, ad: "string", n: "int64" }), ["window_start", "n", "ad"]);
  assert.deepEqual(guess({ a: "string", b: "int64", window_start: time, n: "int64" }), ["window_start", "n", "a + b"]);
  assert.deepEqual(guess({ shop: "int64", sum: "decimal(2)|null" }, ["shop"]), [ARRIVAL, "sum", "shop"]);
  assert.deepEqual(guess({ id: "int64", user_id: "string", at: time, ms: "float64" }), ["at", "ms", "(none)"]);
  assert.deepEqual(guess({ day: "date", shop: "string", n: "int64" }, ["day", "shop"]), ["day", "n", "shop"]);
  assert.deepEqual(guess({ born: "date", at: time, n: "int64" }), ["at", "n", "(none)"]);
  const columns = fields({ day: "string", shop: "string", sold: "int64" });
  assert.equal(axisChoices({ columns, rows: numbered(["2026-03-28", "Berlin", 1]), key: [] }).by[0], "shop");
});

test("lines leave out what is not a number", () => {
  const columns = fields({ k: "string", x: "int64", y: "float64|null" });
  const rows = numbered(["a", 2, 1], ["a", 1, 0], ["a", 3, null], ["b", 1, "NaN"], ["b", 2, -5]);
  assert.equal(toSeries({ columns, rows }, { x: "x", y: ["y"], by: ["k", "x"] })[0].name, "b, 2");
  const lines = toSeries({ columns, rows }, { x: "x", y: ["y"], by: ["k"] });
  assert.deepEqual(
    lines.map(({ name, points }) => `${name}: ${points.join(" ")}`),
    ["b: 2,-5", "a: 1,0 2,1"],
  );
});

test("the distance between windows is declared, or else their length, or else the least between two", () => {
  const columns = fields({ window_start: "timestamp", window_end: "timestamp" });
  const rows = numbered(["2026-01-01T00:00Z", "2026-01-01T01:00Z"], ["2026-01-01T12:00Z", "2026-01-01T13:00Z"]);
  assert.equal(windowStep({ columns, rows }, "window_start", "1m30s"), 90_000);
  assert.equal(windowStep({ columns, rows }, "window_start"), 3_600_000);
  assert.equal(windowStep({ columns: columns.slice(0, 1), rows }, "window_start"), 12 * 3_600_000);
  assert.equal(windowStep({ columns, rows }, ARRIVAL), Infinity);
});

test("a table's changes replace and delete its rows", () => {
  const rows = [...numbered(["c", 1], ["a", 1], ["b", 1], ["a", 2]), { seq: 5, values: ["b", 1], deleted: true }];
  const current = currentRows({ columns: fields({ k: "string", n: "int64" }), rows, table: true, key: ["k"] });
  assert.deepEqual(
    current.map((row) => row.values.join()),
    ["a,2", "c,1"],
  );
});

// Each of Tokyo's days was drawn on the date before.
test("time ticks follow a zone, also when its clocks change", () => {
  /** @param {string} from @param {number} hours @param {string} zone */
  function ticks(from, hours, zone) {
    const start = Date.parse(from);
    const all = timeTicks(start, start + hours * 3_600_000, 3, zone);
    return all.map(({ at, text }) => `${(at - start) / 3_600_000} ${text}`).join();
  }
  assert.equal(ticks("2026-01-01T15:00Z", 48, "Asia/Tokyo"), "0 2026-01-02,24 2026-01-03,48 2026-01-04");
  assert.equal(ticks("2026-10-23T22:00Z", 49, "Europe/Berlin"), "0 2026-10-24,24 2026-10-25,49 2026-10-26");
  assert.equal(ticks("2026-03-27T23:00Z", 47, "Europe/Berlin"), "0 2026-03-28,24 2026-03-29,47 2026-03-30");
  assert.equal(ticks("2026-10-25T00:00Z", 2, "Europe/Berlin"), "0 02:00,1 02:00,2 03:00");
  assert.equal(ticks("2026-01-01T12:00Z", 2, "America/St_Johns"), "0.5 09:00,1.5 10:00");
  assert.equal(ticks("2026-01-01T12:00Z", 2, "No/Where"), "0 12:00,1 13:00,2 14:00");
});

// A chart over months had ticks 50 days apart.
test("long axes have ticks where months begin", () => {
  /** @param {string} to */
  const ticks = (to) => timeTicks(Date.parse("2026-01-15"), Date.parse(to), 5, "Europe/Berlin");
  const texts = ["2026-04-20", "2027-02-01", "2030-06-01"].map((to) =>
    ticks(to)
      .map(({ text }) => text)
      .join(),
  );
  assert.deepEqual(texts, ["2026-02,2026-03,2026-04", "2026-04,2026-07,2026-10,2027-01", "2027,2028,2029,2030"]);
  assert.equal(ticks("2026-04-20")[2].at, Date.parse("2026-03-31T22:00Z"));
});

test("days and months follow the zone's calendar", () => {
  const april = Date.parse("2026-03-31T22:00Z");
  assert.equal(shift(april, -2, "1mo", "Europe/Berlin"), Date.parse("2026-01-31T23:00Z"));
  assert.equal(shift(april, -1, "1w", "Europe/Berlin"), Date.parse("2026-03-24T23:00Z"));
  assert.equal(shift(april, -168, "1h", "Europe/Berlin"), Date.parse("2026-03-24T22:00Z"));
});

test("stacks grow both ways from zero, and lose no series", () => {
  const series = [5, -4, 3, 0.1, 0.2, -1.3].map((y) => ({ name: String(y), points: [[7, y]] }));
  const layers = stack(fold(series, 4)).map(({ name, points }) => `${name}: ${points}`);
  assert.deepEqual(layers, ["5: 7,5,0", "-4: 7,-4,0", "3: 7,8,5", "3 others: 7,-5,-4"]);
});
