import { ApiError } from "../../lib/api.js";
import { fill, h, set } from "../../lib/dom.js";
import { clip, compare, plain, valueName } from "../../lib/format.js";
import { ask, SHARED, WHOLE_EVERY } from "../../lib/query.js";
import { badge, button, select } from "../../ui/parts.js";
import { sourceOf } from "./model.js";

/** @import { Field, Row, TopicSink } from "./model.js" */
/** @import { Reads } from "./tile.js" */
/** @typedef {string | null} Value a number is its digits */
/** @typedef {{el: HTMLSelectElement, values: Set<Value>, remark?: string}} List */

/** Begins the parameters of the address that hold a choice, as in match.city=Lima. */
const PREFIX = "match.";
const MAX_VALUES = 500;
const SCALAR = /^(string|bool|int|float|decimal|date)/;

/**
 * Narrowing is the values to which a viewer has narrowed a dashboard, with a list for each column.
 *  1. The choice is only in the address, and each change is a step of the browser's history.
 *  2. A value reaches a query as JSON, never as a part of an expression.
 */
export class Narrowing {
  #page;
  #onChange;
  /** @type {Reads[]} */
  #reads = [];
  /** @type {Map<string, List>} by column */
  #lists = new Map();
  #refreshes = 0;
  #clear = button("Show all", () => this.#choose([...this.chosen.keys()].map((column) => [column, ""])));
  el = h("div", { class: "narrowing" });

  /** @param {import("../../lib/router.js").Page} page @param {() => void} onChange */
  constructor(page, onChange) {
    this.#page = page;
    this.#onChange = onChange;
  }

  /** The value of each column that has one. */
  get chosen() {
    const pairs = [...this.#page.query].filter(([name, text]) => name.startsWith(PREFIX) && text);
    return new Map(pairs.map(([name, text]) => [name.slice(PREFIX.length), decode(text)]));
  }

  /** Returns the parameter match for a query of some sinks. @param {TopicSink[]} sinks */
  match(sinks) {
    const pairs = [...this.chosen].filter(([column]) => sinks.some((sink) => has(sink, column)));
    return pairs.length ? JSON.stringify(Object.fromEntries(pairs)) : "";
  }

  /** Returns a badge for each choice that does not reach all of a chart's sinks. @param {TopicSink[]} sinks */
  labels(sinks) {
    return [...this.chosen.keys()].map((column) => {
      const lacking = sinks.filter((sink) => !has(sink, column)).map(({ name }) => name);
      const part = lacking.length < sinks.length ? ` in ${lacking.join(", ")}` : "";
      return lacking.length > 0 && badge(`Not narrowed by ${clip(column, 40)}${part}`, "info");
    });
  }

  /** Returns what a click on a row's bar does, if anything. @param {Reads} reads @param {Field[]} columns @param {Row} row */
  chooser({ chart, sinks }, columns, row) {
    const { chosen } = this;
    const pairs = (chart.by ?? []).flatMap((column) => {
      const value = toValue(row.values[columns.findIndex(({ name }) => name === column)]);
      const list = this.#lists.get(column);
      // SQL can give a column's name to other values, as in upper(city) AS city.
      const stored = !new URLSearchParams(chart.query).has("sql") || list?.values.has(value) || list?.remark;
      return stored && !chosen.has(column) && sinks.some((sink) => has(sink, column)) ? [[column, encode(value)]] : [];
    });
    return pairs.length ? () => this.#choose(pairs) : undefined;
  }

  /** Shows a list for each column by which a chart, or the windows that it reads, are grouped. @param {Reads[]} [reads] */
  offer(reads = this.#reads) {
    if (reads !== this.#reads) this.#refreshes = 0;
    this.#reads = reads;
    const grouped = reads.flatMap(({ chart, sinks }) =>
      sinks.flatMap((sink) =>
        [...(chart.by ?? []), ...((sink.windows && sink.key) || [])].filter((name) => has(sink, name)),
      ),
    );
    const columns = [...new Set([...grouped, ...this.chosen.keys()])];
    if (plain(columns) !== plain([...this.#lists.keys()])) {
      this.#lists = new Map(columns.map((column) => [column, this.#newList(column)]));
      fill(
        this.el,
        [...this.#lists].map(([column, { el }]) => h("label", null, clip(column, 40), el)),
        this.#clear,
      );
    }
    this.#draw();
  }

  /** Reads the lists' values if that is due, and reports whether it was. @param {AbortSignal} signal */
  async refresh(signal) {
    const due = [...this.#lists].filter(([, list]) => this.#refreshes % WHOLE_EVERY === 0 || !list.values.size);
    for (const [column, list] of due) Object.assign(list, await this.#read(column, signal));
    this.#refreshes++;
    this.#draw();
    return due.length > 0;
  }

  /** Returns a column's most frequent values in each sink's longest range. @param {string} column @param {AbortSignal} signal */
  async #read(column, signal) {
    /** @type {Set<Value>} */
    const values = new Set();
    let remark = "";
    const byRange = this.#reads.toSorted((a, b) => (a.seconds || Infinity) - (b.seconds || Infinity));
    const longest = new Map(byRange.flatMap((reads) => reads.sinks.map((sink) => [sink, reads])));
    for (const [sink, { pipeline, time = "", seconds }] of longest) {
      if (!has(sink, column)) continue;
      const range = { source: sourceOf(pipeline, sink), time, from: seconds ? `-${seconds}s` : "" };
      try {
        const { rows } = await ask(
          { ...range, by: column, order: "2 desc", limit: String(MAX_VALUES) },
          signal,
          SHARED,
        );
        for (const row of rows) values.add(toValue(row.values[0]));
        if (rows.length === MAX_VALUES) remark = "Rarer values are not listed";
      } catch (error) {
        if (!(error instanceof ApiError)) throw error;
        remark = `The values of ${sink.name} could not be read`;
      }
    }
    return { values, remark };
  }

  /** @param {string} column @returns {List} */
  #newList(column) {
    const el = select([], null, (text) => this.#choose([[column, text]]));
    return { el: set(el, { "aria-label": `Narrow by ${column}` }), values: new Set() };
  }

  #draw() {
    const { chosen } = this;
    this.#clear.hidden = !chosen.size;
    for (const [column, { el, values, remark }] of this.#lists) {
      const value = chosen.get(column);
      const all = [...values, ...(value === undefined || values.has(value) ? [] : [value])].sort(compare);
      const options = [
        h("option", { value: "" }, "All"),
        ...all.map((v) => h("option", { value: encode(v) }, clip(valueName(v), 80))),
        ...(remark ? [h("option", { value: "", disabled: true }, remark)] : []),
      ];
      // An open list is left alone unless it has changed.
      if (options.length !== el.length || options.some((o, i) => !o.isEqualNode(el.options[i]))) fill(el, options);
      const text = value === undefined ? "" : encode(value);
      if (el.value !== text) el.value = text;
      el.classList.toggle("chosen", value !== undefined);
    }
  }

  /** @param {string[][]} pairs each a column and its encoded value, or "" for all */
  #choose(pairs) {
    history.pushState(null, "", location.href);
    this.#page.setQuery(Object.fromEntries(pairs.map(([column, text]) => [PREFIX + column, text])));
    this.#onChange();
    this.#lists.get(pairs[0][0])?.el.focus(); // the bar or button that had it is gone
  }
}

/** Reports whether a sink can be narrowed by a column. @param {TopicSink} sink @param {string} column */
function has(sink, column) {
  return sink.columns.some(({ name, type }) => name === column && SCALAR.test(type));
}

/** @param {unknown} value @returns {Value} */
function toValue(value) {
  return value == null ? null : plain(value);
}

/** Returns a value for the address: as it is, or as JSON if that would be ambiguous. @param {Value} value */
function encode(value) {
  return value && decode(value) === value ? value : JSON.stringify(value);
}

/** @param {string} text @returns {Value} */
function decode(text) {
  try {
    return text === "null" || text.startsWith('"') ? JSON.parse(text) : text;
  } catch {
    return text; // it only begins with a quote
  }
}
