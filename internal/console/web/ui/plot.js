import { fill, h, patch } from "../lib/dom.js";
import {
  axisChoices,
  chosenColumns,
  countNonFinite,
  currentRows,
  EVENT_TIME,
  isTime,
  markPartial,
  namedValues,
  toSeries,
  unitOf,
  windowStep,
} from "../lib/series.js";
import { throttle } from "../lib/throttle.js";
import { bars } from "./bars.js";
import { Chart } from "./chart.js";
import { field, select } from "./parts.js";

/** @import { Rows } from "../pages/pipeline/model.js" */
/** @typedef {{bars?: boolean, time?: string, step?: string, final?: string, range?: import("../lib/query.js").Range}} Hints step and range are those of the column time */

/** The parameter of the address that keeps each axis. "by" is taken by queries. */
export const AXIS_PARAMETERS = { x: "x", y: "y", by: "per" };

/** Plot is a chart whose axes the reader can choose. It appears with the first rows, if they hold a number. */
export class Plot {
  #page;
  #controls;
  /** @type {Rows | undefined} */
  #results;
  /** @type {Hints} */
  #hints = {};
  #offered = "";
  #chosen = { x: "", y: "", by: "" };
  /** @type {Chart | undefined} */
  #chart;
  #drawSoon = throttle(() => this.#draw());
  el = h("div", { class: "card" });

  /** @param {import("../lib/router.js").Page} page @param {HTMLElement} controls where the choice of axes goes */
  constructor(page, controls) {
    this.#page = page;
    this.#controls = fill(controls);
  }

  /** @param {Rows} results @param {Hints} hints */
  update(results, hints = {}) {
    this.#results = results;
    this.#hints = hints;
    const shape = JSON.stringify([results.columns, hints.bars, results.zone]);
    if (shape === this.#offered) return this.#drawSoon();
    if (!results.rows.length) return;
    this.#offered = shape;
    this.#offer(axisChoices(results));
  }

  /** What is drawn, if anything. Bars have no x. @returns {import("../lib/series.js").Axes | undefined} */
  get axes() {
    const { x, y, by } = this.#chosen;
    if (!this.#results || !y) return undefined;
    if (this.#hints.bars) return { y: [y], by: this.#results.key };
    return { x, y: [y], by: chosenColumns(this.#results.columns, by), final: this.#hints.final ?? "final" };
  }

  #draw() {
    const [results, axes] = [this.#results, this.axes];
    if (!results || !axes) return;
    if (!axes.x)
      return patch(
        this.el,
        bars(
          namedValues({ ...results, rows: results.table ? currentRows(results) : results.rows }, axes),
          unitOf(results.columns, axes.y),
        ),
      );
    // Along a table's key only the last change counts; along other axes its history shows.
    const rows = results.table && results.key.includes(axes.x) ? currentRows(results) : results.rows;
    const step = windowStep(results, axes.x, axes.x === this.#hints.time ? this.#hints.step : undefined);
    const range = (axes.x === this.#hints.time && this.#hints.range) || {};
    const drawn = { ...results, rows };
    this.#chart?.update(markPartial(toSeries(drawn, axes), range), step, undefined, countNonFinite(drawn, axes));
  }

  /** @param {ReturnType<typeof axisChoices>} choices */
  #offer(choices) {
    if (!choices.y.length) return;
    /** @param {keyof typeof choices} axis */
    const chooser = (axis) => {
      const parameter = AXIS_PARAMETERS[axis];
      this.#chosen[axis] = choices[axis].find((name) => name === this.#page.query.get(parameter)) ?? choices[axis][0];
      return select(choices[axis], this.#chosen[axis], (name) => {
        this.#chosen[axis] = name;
        this.#page.setQuery({ [parameter]: name });
        this.#replaceChart();
      });
    };
    const ofLines = !this.#hints.bars && [field("Over", chooser("x")), field("A line per", chooser("by"))];
    fill(this.#controls, field("Plot", chooser("y")), ofLines);
    this.#replaceChart();
  }

  #replaceChart() {
    const { x, y } = this.#chosen;
    const overTime = x === EVENT_TIME || this.#results?.columns.some((column) => column.name === x && isTime(column));
    this.#chart = this.#hints.bars
      ? undefined
      : new Chart({
          label: `${y} over ${x}`,
          x: overTime ? "time" : "number",
          zone: this.#results?.zone,
          unit: unitOf(this.#results?.columns ?? [], [y]),
        });
    fill(this.el, this.#chart?.el);
    this.#draw();
  }
}
