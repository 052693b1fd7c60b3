// The tab "Results": the committed rows of a sink or a keyed operator, as a chart and a table.

import { fill, h, patch, setText } from "../../lib/dom.js";
import { integer, plural } from "../../lib/format.js";
import { throttle } from "../../lib/throttle.js";
import { Chart } from "../../ui/chart.js";
import { field, notice, select } from "../../ui/parts.js";
import { Feed } from "./feed.js";
import { isOver, isRejects, linkTo } from "./model.js";
import { axisChoices, currentRows, EVENT_TIME, isTime, toSeries } from "./series.js";

/** @import { Page } from "../../lib/router.js" */
/** @import { Graph, GraphNode, Part, Rows } from "./model.js" */

const MAX_ROWS = 5000; // as many as the engine keeps

/** @param {Page} page @param {Graph} graph @returns {() => Part} */
export function resultsTab(page, graph) {
  const nodes = graph.nodes
    .filter((node) => node.results)
    .sort((a, b) => rank(graph, a) - rank(graph, b) || a.line - b.line);
  const options = nodes.map(({ id, name, kind, verb }) => [id, `${name} (${kind === "sink" ? kind : verb})`]);
  const chooser = select(options, null, (node) => location.assign(linkTo(page, { view: "results", node })));
  const [axes, body] = [h("div", { class: "contents" }), h("div", { class: "stack" })];
  const el = h(
    "div",
    { class: "stack results" },
    h("div", { class: "toolbar" }, field("Results of", chooser), axes),
    body,
  );
  /** @type {{id: string, results?: Rows} | undefined} */
  let last;

  return () => {
    const { id } = nodes.find((node) => node.id === page.query.get("node")) ?? nodes[0];
    const kept = last?.id === id ? last : { id };
    const [plot, feed, summary] = [new Plot(page, axes), new Feed("Results"), h("span", { class: "muted" })];
    const caveat = h("div");
    /** @type {Rows["rows"]} of this connection, which begins with all that the engine has kept */
    let rows = [];
    function open() {
      rows = [];
    }
    /** @param {Rows} more */
    function results(more) {
      rows = [...rows, ...more.rows].slice(-MAX_ROWS);
      kept.results = { ...more, rows };
      plot.update(kept.results);
      feed.showRows(more.columns, currentRows(kept.results));
      setText(summary, describe(kept.results));
      patch(caveat, incompleteNotice(kept.results));
    }
    last = kept;
    chooser.value = id;
    fill(body, caveat, plot.el, h("div", { class: "toolbar" }, summary, feed.controls), feed.el);
    if (kept.results) results(kept.results);
    return {
      el,
      query: { results: id },
      events: { open, results },
      update(stats) {
        if (isOver(stats)) feed.whenEmpty("No results", "This run committed no rows here.");
        else feed.whenEmpty("No results yet", "Rows appear once they are committed. A window waits for the watermark.");
      },
    };
  };
}

/**
 * Puts sinks of results before operators, and those before sinks of rejected rows.
 * @param {Graph} graph @param {GraphNode} node
 */
function rank(graph, node) {
  if (node.kind !== "sink") return 1;
  return graph.edges.some((edge) => edge.to === node.id && !isRejects(edge)) ? 0 : 2;
}

/** @param {Rows} results */
function incompleteNotice({ rows, table }) {
  if ((rows.at(-1)?.seq ?? 0) <= rows.length) return null;
  const effect = table ? "Keys may be missing or out of date here. " : "Not every row is shown. ";
  return notice(
    "info",
    h("b", null, effect),
    "The console keeps only recent rows, and samples them when they come fast. Sinks get them all.",
  );
}

/** @param {Rows} results */
function describe({ rows, table }) {
  const total = rows.at(-1)?.seq ?? 0;
  const amount = `${total > rows.length ? `${integer(rows.length)} of ` : ""}${plural(total, table ? "change" : "row")}`;
  return table ? `The latest row of each key, from ${amount}` : `${amount}, newest first`;
}

/** Plot is a chart whose axes the reader can choose. It appears with the first rows, if they hold a number. */
class Plot {
  #page;
  #controls;
  /** @type {Rows | undefined} */
  #results;
  /** @type {import("./series.js").Axes} */
  #axes = { x: "", y: "", by: "" };
  /** @type {Chart | undefined} */
  #chart;
  #drawSoon = throttle(() => this.#draw());
  el = h("div", { class: "card" });

  /** @param {Page} page @param {HTMLElement} controls where the choice of axes goes */
  constructor(page, controls) {
    this.#page = page;
    this.#controls = fill(controls);
  }

  /** @param {Rows} results */
  update(results) {
    this.#results = results;
    if (this.#chart) this.#drawSoon();
    else if (results.rows.length) this.#offer(axisChoices(results));
  }

  #draw() {
    if (!this.#results) return;
    const { columns, rows, key, table } = this.#results;
    // Along a table's key only the last change counts; along other axes its history shows.
    const plotted = table && key.includes(this.#axes.x) ? currentRows(this.#results) : rows;
    this.#chart?.update(toSeries({ columns, rows: plotted }, this.#axes));
  }

  /** @param {ReturnType<typeof axisChoices>} choices */
  #offer(choices) {
    if (!choices.y.length) return;
    /** @param {keyof typeof choices} axis */
    const chooser = (axis) => {
      this.#axes[axis] = choices[axis].find((name) => name === this.#page.query.get(axis)) ?? choices[axis][0];
      return select(choices[axis], this.#axes[axis], (name) => {
        this.#axes[axis] = name;
        this.#page.setQuery({ [axis]: name });
        this.#replaceChart();
      });
    };
    fill(this.#controls, field("Plot", chooser("y")), field("Over", chooser("x")), field("A line per", chooser("by")));
    this.#replaceChart();
  }

  #replaceChart() {
    if (!this.#results) return;
    const { x, y } = this.#axes;
    const overTime = x === EVENT_TIME || this.#results.columns.some((column) => column.name === x && isTime(column));
    this.#chart = new Chart({ label: `${y} over ${x}`, x: overTime ? "time" : "number" });
    fill(this.el, this.#chart.el);
    this.#draw();
  }
}
