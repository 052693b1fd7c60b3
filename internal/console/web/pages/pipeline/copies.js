// The columns of a copied table follow its database, so the pipeline's file cannot tell them. A dashboard asks for them.

import { ApiError } from "../../lib/api.js";
import { ask, SHARED, WHOLE_EVERY } from "../../lib/query.js";
import { isNumber } from "../../lib/series.js";

/** @import { Answer } from "../../lib/query.js" */
/** @import { SavedChart, TopicSink } from "./model.js" */

/** CopiedTables describes the copied tables that charts read, as if each were a sink. */
export class CopiedTables {
  /** @type {Map<string, TopicSink>} by topic */
  #known = new Map();
  #refreshes = 0;

  /** @param {SavedChart[]} charts @param {AbortSignal} signal @returns {Promise<TopicSink[]>} */
  async describe(charts, signal) {
    const due = this.#refreshes++ % WHOLE_EVERY === 0;
    const topics = [...new Set(charts.flatMap((chart) => chart.topics ?? []))];
    for (const topic of topics) {
      const sink = this.#known.get(topic) ?? { name: topic, topic, table: true, copied: true, columns: [] };
      this.#known.set(topic, sink);
      try {
        if (due || !sink.columns.length)
          sink.columns = (await ask({ source: topic, limit: "0" }, signal, SHARED)).columns;
      } catch (error) {
        if (!(error instanceof ApiError)) throw error; // otherwise its charts say what is wrong
      }
    }
    return [...this.#known.values()].filter(({ topic }) => topics.includes(topic));
  }
}

/**
 * Returns a chart in SQL with the axes that its file omits, by the rule of dsl's chooseColumns, or why it has none.
 * @param {SavedChart} chart @param {Answer} answer @returns {SavedChart | string}
 */
export function withAxes(chart, { columns, key }) {
  const { show, y: chosenY = [], by: chosenBy = [] } = chart;
  const chosen = [...chosenY, ...chosenBy];
  const missing = chosen.find((name) => !columns.some((c) => c.name === name));
  if (missing) return `The query has no column ${missing}. Change y or by.`;
  const free = columns.filter(({ name }) => !chosen.includes(name));
  const times = show === "line" ? free.filter(({ type }) => /^(timestamp|date)/.test(type)) : [];
  const values = free.filter((c) => isNumber(c) && !key.includes(c.name));
  const names = ["line", "bar"].includes(show) ? free.filter((c) => !times.includes(c) && !values.includes(c)) : [];
  const y = chosenY.length ? chosenY : values.map(({ name }) => name);
  const by = chosenBy.length ? chosenBy : names.map(({ name }) => name);
  if (show !== "table" && !y.length)
    return "The query has no values. Select a number such as count(*), or name one in y.";
  if (show === "line" && !times.length) return "The query has no time column. Select a timestamp or a date.";
  if (show === "bar" && !by.length)
    return "The bars have no names. Select the column that names them, and add it to by.";
  return { ...chart, x: times[0]?.name, y, by };
}
