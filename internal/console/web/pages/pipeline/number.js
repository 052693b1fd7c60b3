// Draws the chart "number". A colour always comes with a shape and with words.

import { h } from "../../lib/dom.js";
import { plain, quantity } from "../../lib/format.js";
import { isNumeric } from "../../lib/json.js";
import { reader, unitOf } from "../../lib/series.js";
import { badge } from "../../ui/parts.js";
import { clock } from "../explore/labels.js";

/** @import { Answer } from "../../lib/query.js" */
/** @import { Comparison } from "./comparison.js" */
/** @import { SavedChart } from "./model.js" */

const LEVELS = /** @type {const} */ ([
  ["critical", "Critical", "bad"],
  ["warn", "Warning", "warn"],
]);

/**
 * Returns each value of an answer's first row. Of a single window, it shows the one that is compared: an open one
 * would contradict the change below it.
 * @param {SavedChart} chart @param {Answer} answer @param {Comparison} [comparison]
 */
export function numbers(chart, answer, comparison) {
  if (chart.x && typeof comparison === "object" && comparison.recent.rows.length)
    return figures(chart, comparison.recent, { ...comparison, until: "" });
  return figures(chart, answer, comparison);
}

/** @param {SavedChart} chart @param {Answer} answer @param {Comparison} [comparison] */
function figures(chart, answer, comparison) {
  const { x, y = [] } = chart;
  const { open_from: openFrom = "", cut = [] } = answer.range;
  const [at, final] = [x, chart.final].map((column) => reader(answer.columns, column, answer.zone)(answer.rows[0]));
  return y.map((name) => {
    const value = firstValue(answer, name);
    const unit = chart.unit ?? unitOf(answer.columns, [name]);
    const about = [
      y.length > 1 && name,
      value == null && "no value in this range",
      Number.isFinite(at) && clock(at, answer.zone),
      (final === 0 || (!chart.final && at >= Date.parse(openFrom))) && "still open",
      cut.map(Date.parse).includes(at) && "partly in the range",
    ];
    const text = quantity(value, unit);
    const passed = threshold({ ...chart, unit }, Number(value ?? Number.NaN));
    const figure = h("b", { title: plain(value), class: passed?.tone }, text);
    figure.style.setProperty("--characters", String(text.length - (text.match(/[.\s]/g)?.length ?? 0) / 2));
    return h(
      "p",
      { class: "number" },
      figure,
      h("small", { class: "muted" }, about.filter(Boolean).join(", ")),
      comparison && h("small", { class: "muted change" }, change(comparison, name, unit)),
      passed && badge(passed.text, passed.tone),
    );
  });
}

/** @param {Answer} answer @param {string} column */
function firstValue({ columns, rows }, column) {
  return rows[0]?.values[columns.findIndex(({ name }) => name === column)];
}

/** Returns the gravest threshold that a value has passed. @param {SavedChart} chart @param {number} value */
function threshold(chart, value) {
  for (const [key, name, tone] of LEVELS) {
    const { above = Infinity, below = -Infinity } = chart[key] ?? {};
    if (value > above) return { tone, text: `${name}: above ${quantity(above, chart.unit, true)}` };
    if (value < below) return { tone, text: `${name}: below ${quantity(below, chart.unit, true)}` };
  }
  return undefined;
}

/** A change has no colour, since only the reader knows whether more is better. @param {Comparison} periods @param {string} column @param {string} [unit] */
function change(periods, column, unit) {
  if (typeof periods === "string") return `Not compared: ${periods}`;
  const { length, until, firstRow } = periods;
  const [recent, before] = [periods.recent, periods.before].map((answer) => firstValue(answer, column));
  const period = until ? `the ${length} to ${until}` : "this period";
  if (!isNumeric(recent)) return `Not compared: no value in ${period}`;
  if (!isNumeric(before)) return `Not compared: no value in the previous ${length}`;
  return [
    h("strong", null, difference(Number(recent), Number(before))),
    until && ` in ${period}: ${quantity(recent, unit)},`,
    ` against ${quantity(before, unit)} in the previous ${length}`,
    firstRow && ` (first row at ${firstRow})`,
  ];
}

/** Returns "▲ +12.5%". A change from zero has no percentage. @param {number} recent @param {number} before */
function difference(recent, before) {
  if (recent === before) return "No change";
  if (before === 0) return recent > 0 ? "▲ Up" : "▼ Down";
  const share = Math.abs((100 * (recent - before)) / before);
  return (
    (recent > before ? "▲ +" : "▼ −") + quantity(Number(share < 0.1 ? share.toPrecision(1) : share.toFixed(1)), "%")
  );
}
