import { ApiError, server } from "../../lib/api.js";
import { fill, h, patch, set } from "../../lib/dom.js";
import { NONE, plain, quantities } from "../../lib/format.js";
import { isWarning, lacksFuture, parametersOf, RepeatedQuery, UNTIL_NOW } from "../../lib/query.js";
import {
  countNonFinite,
  isNumber,
  markPartial,
  namedValues,
  reader,
  toSeries,
  unitOf,
  windowStep,
} from "../../lib/series.js";
import { bars, MAX_BARS } from "../../ui/bars.js";
import { Chart } from "../../ui/chart.js";
import { badge, empty, iconButton, notice } from "../../ui/parts.js";
import { Table } from "../../ui/table.js";
import { clock, figureLabels, noRows, realRange } from "../explore/labels.js";
import { exploreLink, noteList, queryFailure } from "../explore/parts.js";
import { comparePeriods } from "./comparison.js";
import { withAxes } from "./copies.js";
import { fieldColumn } from "./feed.js";
import { keepsClosedWindows, sourceOf } from "./model.js";
import { numbers } from "./number.js";

/** @import { Answer } from "../../lib/query.js" */
/** @import { Field, Row, SavedChart, TopicSink } from "./model.js" */

/**
 * @typedef {object} Reads the rows behind a chart
 * @property {string} pipeline
 * @property {SavedChart} chart
 * @property {TopicSink[]} sinks
 * @property {string} [time] the column of its range, if that is not the sink's own
 * @property {number} seconds its range; 0 for all time
 */

const STALE_MS = 60_000;

/** @param {string} note */
const explainsEmpty = (note) => note.startsWith("no rows");

/** Tile is one chart of a dashboard, with its title, its range, and what is wrong with it. */
export class Tile {
  #saved;
  #chart;
  #query;
  #parameters;
  #narrowing;
  #seconds;
  #limit;
  #mostBars = MAX_BARS;
  /** @type {Answer | undefined} */
  #answer;
  /** @type {import("./comparison.js").Comparison | undefined} */
  #comparison;
  #answeredAt = 0;
  #failed = false;
  /** @type {Chart | undefined} */
  #lines;
  /** @type {Table<Row> | undefined} */
  #table;
  /** @type {((value: unknown) => string)[]} for each column of a table */
  #formats = [];
  #body = h("div", { class: "tile-body" }, h("p", { class: "empty" }, "Loading…"));
  #status = h("div", { role: "status" });
  #range = h("span");
  #labels = h("span", { class: "contents" });
  #problem = h("div");
  #notes = h("div", { hidden: true });
  #showNotes = iconButton("info", "Notes", () => this.#toggleNotes());

  /**
   * @param {string} pipeline @param {SavedChart} chart @param {TopicSink[]} all the pipeline's sinks
   * @param {import("./narrowing.js").Narrowing} narrowing
   * @param {number} [seconds] replaces the chart's range, if it reads one sink whose rows have a time
   */
  constructor(pipeline, chart, all, narrowing, seconds) {
    const query = parametersOf(new URLSearchParams(chart.query));
    const sinks = all.filter(({ name }) => [chart.sink, chart.sinks, chart.topics].flat().includes(name));
    const [sink] = sinks;
    const timed = sinks.length === 1 && Boolean(query.time ?? sink.time ?? chart.last_seconds);
    this.#saved = chart;
    this.#chart = chart;
    this.#parameters = query;
    this.#narrowing = narrowing;
    this.#seconds = timed ? Number(seconds ?? chart.last_seconds ?? 0) : 0;
    /** @type {Reads} */
    this.reads = { pipeline, chart, sinks, time: query.time, seconds: this.#seconds };
    if (!query.sql) query.source = sourceOf(pipeline, sink);
    query.match = narrowing.match(sinks);
    query.from = this.#seconds ? `-${this.#seconds}s` : "";
    if (chart.show === "line" && seconds !== undefined) delete query.limit;
    if (timed && !this.#seconds && showsLatest(chart, query)) Object.assign(query, UNTIL_NOW);
    this.#limit = Number(query.limit ?? Infinity);
    const overWindows = chart.show === "line" && chart.x === sink.time && !query.window && !query.sql;
    const resumes = overWindows && keepsClosedWindows(sink, chart.final);
    this.#query = new RepeatedQuery(
      query,
      resumes ? { time: chart.x, final: chart.final, lastSeconds: this.#seconds } : {},
    );
    const head = h(
      "div",
      { class: "tile-head" },
      h("h2", null, exploreLink({ ...query, y: chart.y?.[0] }, chart.title)),
      h("span", { class: "muted" }, this.#range, set(this.#showNotes, { hidden: true, "aria-expanded": false })),
    );
    const labels = h("div", { class: "labels" }, narrowing.labels(sinks), this.#labels);
    const parts = [head, this.#notes, this.#body, labels, this.#status, this.#problem];
    this.el = h(
      "div",
      { class: "card tile", role: "group", "aria-label": chart.title, "data-show": chart.show },
      parts,
    );
  }

  /** Runs the query, and reports whether it was answered. @param {AbortSignal} signal */
  async refresh(signal) {
    try {
      const answer = await this.#query.ask(signal);
      if (!this.#chooseAxes(answer)) return false;
      if (this.#chart.compare) this.#comparison = await comparePeriods(this.reads, this.#parameters, answer, signal);
      this.#answeredAt = server.now();
      this.#failed = false;
      this.#answer = answer;
      const notes = answer.notes.filter((note) => !explainsEmpty(note) && !isWarning(note));
      this.#showNotes.hidden = !notes.length;
      patch(this.#notes, noteList(notes));
      patch(this.#range, this.#extent(answer));
      patch(this.#labels, figureLabels(answer), lacksFuture(answer) && this.#futureLink());
      const warning = answer.notes.find(isWarning);
      patch(this.#problem, warning && notice("warn", warning));
      this.drawStatus();
      this.#draw(answer);
    } catch (error) {
      if (!(error instanceof ApiError)) throw error;
      patch(this.#problem, error.status > 0 && queryFailure(error));
      this.fail();
    }
    return !this.#failed;
  }

  /** @param {number} most */
  limitBars(most) {
    if (most === this.#mostBars) return;
    this.#mostBars = most;
    this.drawBars();
  }

  drawBars() {
    if (this.#answer && this.#chart.show === "bar") this.#draw(this.#answer);
  }

  /** Marks what is shown as old. */
  fail() {
    this.#failed = true;
    if (!this.#answeredAt) fill(this.#body);
    this.drawStatus();
  }

  drawStatus() {
    const stale = this.#answeredAt > 0 && (this.#failed || server.now() - this.#answeredAt > STALE_MS);
    this.el.classList.toggle("stale", stale);
    patch(this.#status, stale && badge(`Not updated since ${clock(this.#answeredAt)}`, "warn"));
  }

  /** Completes a chart in SQL of copied tables, and reports whether the answer can be drawn. @param {Answer} answer */
  #chooseAxes(answer) {
    const chart = this.#saved.topics && this.#parameters.sql ? withAxes(this.#saved, answer) : this.#saved;
    if (typeof chart === "string") {
      patch(this.#problem, notice("warn", chart));
      this.fail();
      return false;
    }
    this.#chart = chart;
    this.reads.chart = chart;
    return true;
  }

  /** Says which rows the chart shows. @param {Answer} answer */
  #extent(answer) {
    const { show, x } = this.#chart;
    const { order, sql } = this.#parameters;
    const full = answer.rows.length >= this.#limit;
    if (full && order === `${x} desc`) return show === "table" ? `Latest ${this.#limit}` : "Latest";
    const times = this.reads.sinks.map((sink) => sink.time);
    const range = realRange(this.#parameters, answer, this.#seconds, times);
    if (show === "number") return full && sql ? `First row · ${range}` : range;
    return full ? `First ${this.#limit} · ${range}` : range;
  }

  /** Leads to the rows that the chart leaves out because of their dates. */
  #futureLink() {
    const { pipeline, sinks, time } = this.reads;
    const rows = { source: sourceOf(pipeline, sinks[0]), time, from: "-0s", to: "9999-01-01" };
    return h("span", { class: "future" }, badge("Future rows left out", "info"), " ", exploreLink(rows, "Show them"));
  }

  #toggleNotes() {
    this.#notes.hidden = !this.#notes.hidden;
    set(this.#showNotes, { "aria-expanded": !this.#notes.hidden });
  }

  /** @param {Answer} answer */
  #draw(answer) {
    const { show, title, x, y = [], by = [], final, step: period, stacked } = this.#chart;
    const unit = this.#chart.unit ?? unitOf(answer.columns, y);
    const axes = { x, y, by, final };
    if (!answer.rows.length) {
      const text = noRows(this.#parameters, answer, this.#seconds);
      const hint = this.#seconds ? ["For older rows, choose All time above the charts."] : [];
      patch(this.#body, empty(text, ...noteList([...answer.notes.filter(explainsEmpty), ...hint])));
    } else if (show === "number") {
      patch(this.#body, numbers(this.#chart, answer, this.#comparison));
    } else if (show === "bar") {
      const all = namedValues(answer, axes).map((bar) => ({
        ...bar,
        choose: this.#narrowing.chooser(this.reads, answer.columns, bar.row),
      }));
      patch(this.#body, bars(all, unit, y.length, this.#mostBars));
    } else if (show === "line") {
      const step = windowStep(answer, x, period);
      this.#lines ??= new Chart({ label: title, unit, zone: answer.zone, stacked });
      this.#mount(this.#lines.el);
      const rows = stacked && answer.rows.length >= this.#limit ? withoutOldest(answer, x) : answer.rows;
      this.#lines.update(
        markPartial(toSeries({ ...answer, rows }, axes), answer.range),
        step,
        this.#seconds ? server.now() - (step < Infinity ? step : 0) : undefined,
        countNonFinite(answer, axes),
      );
    } else {
      this.#formats = answer.columns.map(({ name }, i) => {
        const values = answer.rows.map((row) => row.values[i]);
        return quantities(values, unitOf(answer.columns, [name]) ?? this.#chart.unit);
      });
      this.#table ??= new Table({
        label: title,
        columns: answer.columns.map((field, i) =>
          field.name === final
            ? openColumn(i)
            : tableColumn(field, i, [...by, ...answer.key], (value) => this.#formats[i](value), answer.zone),
        ),
        stacked: answer.columns.length > 3,
        key: (row) => row.seq,
      });
      this.#mount(this.#table.el);
      this.#table.update(answer.rows);
    }
  }

  /** Leaves an element in place, so that it keeps the focus. @param {HTMLElement} el */
  #mount(el) {
    if (el.parentNode !== this.#body) fill(this.#body, el);
  }
}

/**
 * Reports whether a chart picks rows or values by the greatest time, which a misdated row would have for years.
 * @param {SavedChart} chart @param {import("../../lib/query.js").Parameters} query
 */
function showsLatest({ x }, { order, limit, compute = "" }) {
  return (order === `${x} desc` && Boolean(limit)) || /\blast\(/.test(compute);
}

/** Leaves out the oldest of several stacks, of which a limit may have cut a part. @param {Answer} answer @param {string} [x] */
function withoutOldest({ columns, rows }, x) {
  const at = reader(columns, x);
  const newer = rows.filter((row) => at(row) > at(rows[rows.length - 1]));
  return newer.length ? newer : rows;
}

/**
 * @param {Field} field @param {number} i @param {string[]} key its numbers are names, not quantities
 * @param {(value: unknown) => string} format @param {string} [zone] @returns {import("../../ui/table.js").Column<Row>}
 */
function tableColumn(field, i, key, format, zone) {
  /** @param {Row} row */
  function text({ values: { [i]: value } }) {
    if (value == null) return NONE;
    if (field.type.startsWith("timestamp")) return clock(String(value), zone).replace("UTC-", "UTC−"); // no line breaks at a minus
    return isNumber(field) && !key.includes(field.name) ? format(value) : plain(value);
  }
  return { ...fieldColumn(field, i), text, mono: false };
}

/** @param {number} i @returns {import("../../ui/table.js").Column<Row>} */
function openColumn(i) {
  return { title: "", cell: ({ values }) => values[i] === false && h("small", { class: "muted" }, "still open") };
}
