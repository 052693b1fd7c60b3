// The tab "Results": the committed rows of a sink or a keyed operator, as a chart and a table. They come from the
// sink's topic if that can be queried, and otherwise from the samples that the engine keeps of this run.

import { get, keepUp, server, url } from "../../lib/api.js";
import { fill, h, patch } from "../../lib/dom.js";
import { integer, plural, time } from "../../lib/format.js";
import { REFRESH_MS, RepeatedQuery } from "../../lib/query.js";
import { currentRows } from "../../lib/series.js";
import { field, notice, select } from "../../ui/parts.js";
import { Plot } from "../../ui/plot.js";
import { exploreLink } from "../explore/parts.js";
import { Feed } from "./feed.js";
import { isOver, isRejects, keepsClosedWindows, linkTo } from "./model.js";

/** @import { Page } from "../../lib/router.js" */
/** @import { Graph, GraphNode, Outputs, Part, Rows, Stats, TopicSink } from "./model.js" */

const MAX_ROWS = 5000; // as many as the engine keeps

/** The newest rows can be anywhere in a topic. To bound the cost of finding them, a large one is read less often. */
const READ_ROWS_PER_MS = 20;

/** @param {Page} page @param {Graph} graph @returns {(signal: AbortSignal) => Part} */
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
  /** @type {Results | undefined} */
  let last;

  return (signal) => {
    const node = nodes.find(({ id }) => id === page.query.get("node")) ?? nodes[0];
    const results = last?.node === node ? last : new Results(page, node, axes);
    last = results;
    chooser.value = node.id;
    fill(body, results.parts);
    results.open(signal);
    return {
      el,
      query: { results: node.id },
      events: { open: () => results.connected(), results: (more) => results.addSamples(more) },
      update: (stats) => results.update(stats),
      get readsTopic() {
        return results.readsTopic;
      },
    };
  };
}

/** Results shows one component's rows. It collects samples even while it reads a topic, in case a query fails. */
class Results {
  #page;
  #plot;
  #feed = new Feed("Results");
  #summary = h("span", { class: "muted" });
  #problem = h("div");
  #caveat = h("div");
  /** @type {Rows | undefined} */
  #samples;
  /** @type {string | undefined} */
  #started;
  /** @type {{sink: TopicSink, source: string, query: RepeatedQuery} | undefined} */
  #topic;
  #nextReadAt = 0;
  readsTopic = false;

  /** @param {Page} page @param {GraphNode} node @param {HTMLElement} axes where the choice of axes goes */
  constructor(page, node, axes) {
    this.#page = page;
    this.#plot = new Plot(page, axes);
    this.node = node;
    const toolbar = h("div", { class: "toolbar" }, this.#summary, this.#feed.controls);
    this.parts = [this.#problem, this.#caveat, this.#plot.el, toolbar, this.#feed.el];
  }

  /** @param {AbortSignal} signal */
  open(signal) {
    this.readsTopic = server.queries;
    if (!server.queries) return;
    const refused = new AbortController();
    keepUp(
      AbortSignal.any([signal, refused.signal]),
      REFRESH_MS,
      (visible) => this.#readTopic(visible),
      (error) => {
        if (![429, 503].includes(error.status)) refused.abort(); // it would fail again, and at a cost
        this.#useSamples(error);
      },
    );
  }

  /** A connection begins with all the samples that the engine has kept. */
  connected() {
    this.#samples = undefined;
  }

  /** @param {Rows} more */
  addSamples(more) {
    this.#samples = { ...more, rows: [...(this.#samples?.rows ?? []), ...more.rows].slice(-MAX_ROWS) };
    this.#drawSamples();
  }

  /** @param {Stats} stats */
  update(stats) {
    this.#started = stats.started;
    if (this.readsTopic && !this.#summary.firstChild) this.#feed.whenEmpty("Reading…", "");
    else if (isOver(stats)) this.#feed.whenEmpty("No results", "This run committed no rows here.");
    else
      this.#feed.whenEmpty("No results yet", "Rows appear once they are committed. A window waits for the watermark.");
  }

  /** @param {AbortSignal} signal */
  async #findTopic(signal) {
    const pipeline = this.#page.params.name;
    /** @type {Outputs} */
    const { sinks } = await get(url(["pipelines", pipeline, "outputs"]), signal);
    const sink = sinks.find((s) => !s.unreadable && (this.node.kind === "sink" ? s.name : s.from) === this.node.name);
    if (!sink) return undefined;
    const source = `${pipeline}:${sink.name}`;
    const newest = { source, order: `${sink.time ?? "record_time"} desc`, limit: String(MAX_ROWS) };
    return { sink, source, query: new RepeatedQuery(newest, keepsClosedWindows(sink, sink.final) ? sink : {}) };
  }

  /** @param {AbortSignal} signal */
  async #readTopic(signal) {
    if (performance.now() < this.#nextReadAt) return;
    this.#topic ??= await this.#findTopic(signal);
    if (!this.#topic) return this.#useSamples();
    const { sink, source, query } = this.#topic;
    const results = { ...(await query.ask(signal)), table: Boolean(sink.table), key: sink.key ?? [] };
    const { columns, rows, table, key } = results;
    const byKey = table && !key.includes(sink.time ?? "");
    this.readsTopic = true;
    this.#nextReadAt = performance.now() + results.counts.read / READ_ROWS_PER_MS;
    this.#plot.update(results, { ...sink, bars: byKey });
    this.#feed.showRows(columns, byKey ? currentRows(results) : rows);
    const amount = `${rows.length < MAX_ROWS ? "" : "the newest "}${plural(rows.length, "row")}`;
    const what = byKey ? "The latest row of each key" : "Newest first";
    patch(this.#summary, `${what}: ${amount} of the topic ${sink.topic}. `, exploreLink({ source }));
    fill(this.#problem);
    fill(this.#caveat);
  }

  /** @param {Error} [error] */
  #useSamples(error) {
    this.readsTopic = false;
    patch(this.#problem, error && notice("warn", h("b", null, "Rows of earlier runs cannot be read: "), error.message));
    this.#drawSamples();
  }

  #drawSamples() {
    if (this.readsTopic || !this.#samples) return;
    this.#plot.update(this.#samples);
    this.#feed.showRows(this.#samples.columns, currentRows(this.#samples));
    patch(this.#summary, `${describe(this.#samples)}, since this run began at ${time(this.#started)} UTC`);
    patch(this.#caveat, incompleteNotice(this.#samples));
  }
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
