import assert from "node:assert/strict";
import { test } from "node:test";

Object.assign(globalThis, { document: new EventTarget() }); // dom.js listens to it as it loads
const { withAxes } = await import("../../../internal/console/web/pages/pipeline/copies.js");

const TYPES = { day: "date", store: "int64", city: "string|null", revenue: "decimal(2)" };

/** @param {object} chart @param {(keyof typeof TYPES)[]} names @param {string[]} [key] */
function axes(chart, names, key = []) {
  const answer = { columns: names.map((name) => ({ name, type: TYPES[name] })), key };
  const found = withAxes(/** @type {any} */ (chart), /** @type {any} */ (answer));
  return typeof found === "string" ? found : [found.x, found.y, found.by];
}

test("a chart of copied tables takes its axes from the answer", () => {
  assert.deepEqual(axes({ show: "line" }, ["day", "city", "revenue"]), ["day", ["revenue"], ["city"]]);
  assert.deepEqual(axes({ show: "bar" }, ["store", "revenue"], ["store"]), [undefined, ["revenue"], ["store"]]);
  assert.deepEqual(axes({ show: "bar", by: ["store"] }, ["store", "revenue"]), [undefined, ["revenue"], ["store"]]);
  assert.deepEqual(axes({ show: "number" }, ["city", "revenue"]), [undefined, ["revenue"], []]);
  assert.match(String(axes({ show: "line" }, ["revenue"])), /no time column/);
  assert.match(String(axes({ show: "bar" }, ["revenue"])), /no names/);
  assert.match(String(axes({ show: "number", y: ["total"] }, ["revenue"])), /no column total/);
});
