import { ApiError, server } from "../../lib/api.js";
import { fill, h, patch, set } from "../../lib/dom.js";
import { NONE, plain, plural, quantity } from "../../lib/format.js";
import { isIncomplete, isWarning, parametersOf, RepeatedQuery } from "../../lib/query.js";
import { isNumber, namedValues, reader, toSeries, windowStep } from "../../lib/series.js";
import { localTime, offsetName } from "../../lib/zone.js";
import { bars, MAX_BARS } from "../../ui/bars.js";
import { Chart } from "../../ui/chart.js";
import { badge, empty, iconButton, notice } from "../../ui/parts.js";
import { Table } from "../../ui/table.js";
import { exploreLink, noteList, queryFailure } from "../explore/parts.js";
import { fieldColumn } from "./feed.js";
import { keepsClosedWindows } from "./model.js";

/** @import { Answer } from "../../lib/query.js" */
/** @import { Field, Row, SavedChart, TopicSink } from "./model.js" */

const STALE_MS = 60_000;
const UNITS = Object.entries({ day: 86_400, hour: 3600, minute: 60 });

/** @param {number} seconds 0 for no limit */
export function rangeName(seconds) {
  if (!seconds) return "All time";
  const [name, length] = UNITS.find(([, length]) => seconds % length === 0) ?? ["second", 1];
  if (seconds === length) return name === "day" ? "Last 24 hours" : `Last ${name}`;
  return `Last ${plural(seconds / length, name)}`;
}

/** @param {string} note */
const explainsEmpty = (note) => note.startsWith("no rows");

/** Tile is one chart of a dashboard, with its title, its range, and what is wrong with it. */
export class Tile {
  #chart;
  #query;
  #seconds;
  #limit;
  #mostBars = MAX_BARS;
  /** @type {Answer | undefined} */
  #answer;
  #answeredAt = 0;
  #failed = false;
  /** @type {Chart | undefined} */
  #lines;
  /** @type {Table<Row> | undefined} */
  #table;
  #body = h("div", { class: "tile-body" }, h("p", { class: "empty" }, "Loading…"));
  #status = h("div", { role: "status" });
  #limited = h("span", { class: "limited" });
  #incomplete = h("span", { class: "incomplete" });
  #problem = h("div");
  #notes = h("div", { hidden: true });
  #showNotes = iconButton("info", "Notes", () => this.#toggleNotes());

  /**
   * @param {string} pipeline @param {SavedChart} chart @param {TopicSink | undefined} sink
   * @param {number} [seconds] replaces the chart's range, if its rows have a time
   */
  constructor(pipeline, chart, sink, seconds) {
    const query = parametersOf(new URLSearchParams(chart.query));
    const timed = Boolean(query.time ?? sink?.time ?? chart.last_seconds);
    this.#chart = chart;
    this.#seconds = timed ? Number(seconds ?? chart.last_seconds ?? 0) : 0;
    query.source = `${pipeline}:${chart.sink}`;
    query.from = this.#seconds ? `-${this.#seconds}s` : "";
    if (chart.show === "line" && seconds !== undefined) delete query.limit;
    this.#limit = chart.show === "bar" || chart.show === "table" ? Number(query.limit) : Infinity;
    const overWindows = chart.show === "line" && chart.x === sink?.time && !query.window;
    const resumes = overWindows && sink && keepsClosedWindows(sink, chart.final);
    this.#query = new RepeatedQuery(
      query,
      resumes ? { time: chart.x, final: chart.final, lastSeconds: this.#seconds } : {},
    );
    const newestRows = query.limit && query.order === `${chart.x} desc` && (chart.show === "number" || !this.#seconds);
    const head = h(
      "div",
      { class: "tile-head" },
      h("h2", null, exploreLink({ ...query, y: chart.y?.[0] }, chart.title)),
      h(
        "span",
        { class: "muted" },
        this.#incomplete,
        this.#limited,
        newestRows ? "Latest" : timed && rangeName(this.#seconds),
        set(this.#showNotes, { hidden: true, "aria-expanded": false }),
      ),
    );
    const parts = [head, this.#notes, this.#body, this.#status, this.#problem];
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
      this.#answeredAt = server.now();
      this.#failed = false;
      this.#answer = answer;
      const notes = answer.notes.filter((note) => !explainsEmpty(note) && !isWarning(note));
      this.#showNotes.hidden = !notes.length;
      patch(this.#notes, noteList(notes));
      patch(this.#limited, answer.rows.length >= this.#limit && `First ${this.#limit}`);
      const missing = answer.notes.filter(isIncomplete).join("\n");
      patch(this.#incomplete, missing && set(badge("Incomplete", "warn"), { title: missing }));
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

  #toggleNotes() {
    this.#notes.hidden = !this.#notes.hidden;
    set(this.#showNotes, { "aria-expanded": !this.#notes.hidden });
  }

  /** @param {Answer} answer */
  #draw(answer) {
    const { show, title, unit, x, y = [], by = [], final, step: period } = this.#chart;
    const axes = { x, y, by, final };
    if (!answer.rows.length) {
      const text = this.#seconds ? `No rows in the ${rangeName(this.#seconds).toLowerCase()}` : "No rows yet";
      const hint = this.#seconds ? ["For older rows, choose All time above the charts."] : [];
      patch(this.#body, empty(text, ...noteList([...answer.notes.filter(explainsEmpty), ...hint])));
    } else if (show === "number") {
      patch(this.#body, numbers(answer, axes, unit));
    } else if (show === "bar") {
      patch(this.#body, bars(namedValues(answer, axes), unit, y.length, this.#mostBars));
    } else if (show === "line") {
      const step = windowStep(answer, x, period);
      this.#lines ??= new Chart({ label: title, unit, zone: answer.zone });
      this.#mount(this.#lines.el);
      this.#lines.update(
        toSeries(answer, axes),
        step,
        this.#seconds ? server.now() - (step < Infinity ? step : 0) : undefined,
      );
    } else {
      this.#table ??= new Table({
        label: title,
        columns: answer.columns.map((field, i) =>
          field.name === final ? openColumn(i) : tableColumn(field, i, [...by, ...answer.key], unit, answer.zone),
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

/** @param {Answer} answer @param {import("../../lib/series.js").Axes} axes @param {string} [unit] */
function numbers(answer, axes, unit) {
  return namedValues(answer, axes).map(({ name, value, row }, _, all) => {
    const [at, final] = [axes.x, axes.final].map((column) => reader(answer.columns, column)(row));
    const about = [
      all.length > 1 && name,
      value == null && "no value in this range",
      Number.isFinite(at) && clock(at, answer.zone),
      final === 0 && "still open",
    ];
    const text = quantity(value, unit);
    const figure = h("b", { title: plain(value) }, text);
    figure.style.setProperty("--characters", String(text.length - (text.match(/[.\s]/g)?.length ?? 0) / 2));
    return h("p", { class: "number" }, figure, h("small", { class: "muted" }, about.filter(Boolean).join(", ")));
  });
}

/**
 * @param {Field} field @param {number} i @param {string[]} key its numbers are names, not quantities
 * @param {string} [unit] @param {string} [zone] @returns {import("../../ui/table.js").Column<Row>}
 */
function tableColumn(field, i, key, unit, zone) {
  /** @param {Row} row */
  function text({ values: { [i]: value } }) {
    if (value == null) return NONE;
    if (field.type.startsWith("timestamp")) return clock(String(value), zone);
    return isNumber(field) && !key.includes(field.name) ? quantity(value, unit) : plain(value);
  }
  return { ...fieldColumn(field, i), text, mono: false };
}

/** @param {number} i @returns {import("../../ui/table.js").Column<Row>} */
function openColumn(i) {
  return { title: "", cell: ({ values }) => values[i] === false && h("small", { class: "muted" }, "still open") };
}

/** Returns a time, with its date unless that is today. @param {number | string} at @param {string} [zone] */
function clock(at, zone) {
  const ms = new Date(at).getTime();
  if (Number.isNaN(ms)) return String(at);
  return `${localTime(ms, zone).replace(localTime(server.now(), zone).slice(0, 11), "")} ${offsetName(ms, zone)}`;
}
