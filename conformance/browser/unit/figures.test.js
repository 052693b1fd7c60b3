import assert from "node:assert/strict";
import { test } from "node:test";
import { MICROSECONDS, quantities } from "../../../internal/console/web/lib/format.js";
import { Exact } from "../../../internal/console/web/lib/json.js";
import { roundTicks, tickLabels } from "../../../internal/console/web/lib/scale.js";

/** @param {unknown[]} values @param {string} [unit] */
const shown = (values, unit) => values.map(quantities(values, unit)).join("; ").replace(/\s/g, " ");

// One chart had 2, 1.5 and 0.333.
test("the numbers of a chart have the same decimal places", () => {
  assert.equal(shown([2, 1.5, 1 / 3, 4000 / 3, "NaN", null]), "2.000; 1.500; 0.333; 1 333.333; NaN; –");
  assert.equal(shown([1, 20]), "1; 20");
  assert.equal(shown([new Exact("9007199254740993"), -0.5], "$"), "$9 007 199 254 740 993.00; -$0.50");
  assert.equal(shown([63e6, 250], MICROSECONDS), "1 min 3 s; 250 µs");
});

// At a low rate the axis read "<0.1/s" five times.
test("an axis has distinct labels", () => {
  assert.deepEqual(tickLabels(roundTicks(0, 0.08, 4), "/s"), ["0/s", "0.02/s", "0.04/s", "0.06/s", "0.08/s"]);
  assert.deepEqual(tickLabels([0, 50e6, 100e6], MICROSECONDS), ["0 s", "50 s", "1 min 40 s"]);
});
