import { get, poll, subscribe, url } from "../../lib/api.js";
import { fill, h, patch } from "../../lib/dom.js";
import { compact, percent, time } from "../../lib/format.js";
import { href } from "../../lib/router.js";
import { Figures, failure, header, notice, tabs } from "../../ui/parts.js";
import { graphTab, nodeTotals, throughput } from "./flow.js";
import { isOver, isStalled, linkTo } from "./model.js";
import { rejectedTab } from "./rejected.js";
import { resultsTab } from "./results.js";
import { commitFigure, countLink, flowFigure, lagFigure, noted, stateBadge, timeFigure } from "./status.js";
import { tablesTab } from "./tables.js";
import { isShared, waitingNotice, workersPart } from "./workers.js";

/** @import { Page } from "../../lib/router.js" */
/** @import { Graph, Part, Pipeline, Stats } from "./model.js" */

/** @type {[string, (p: Pipeline) => import("../../lib/dom.js").Child][]} */
const FIGURES = [
  ["Rows in", (p) => flowFigure(p.rows_in_per_second, p.rows_in, isOver(p))],
  ["Rows out", (p) => flowFigure(p.rows_out_per_second, p.rows_out, isOver(p))],
  ["Lag", lagFigure],
  ["Watermark", (p) => timeFigure(p.watermark)],
  ["Last commit", commitFigure],
];

/**
 * Shows a pipeline. It waits for one that is not there, which after a restart is a matter of moments.
 * @param {Page} page
 */
export function pipelinePage(page) {
  const found = new AbortController();
  const address = url(["pipelines", page.params.name]);
  const showRemote = remoteView(page);
  /** @param {unknown} error */
  const onError = (error) => patch(page.root, head(page), failure(error));
  /** @param {Stats} stats */
  async function show(stats) {
    if (!stats.local) return showRemote(stats);
    new Run(page, await get(`${address}/graph`, page.signal), stats).follow();
    found.abort();
  }
  page.onQuery = undefined;
  poll(address, AbortSignal.any([page.signal, found.signal]), show, { onError });
}

/**
 * Returns a function that shows what the log knows of a pipeline in another process.
 * @param {Page} page @returns {(pipeline: Pipeline) => void}
 */
function remoteView(page) {
  const state = h("span");
  const figures = new Figures(FIGURES.filter(([label]) => label !== "Rows out"));
  const chart = throughput(["in"]);
  const waiting = h("div");
  const workers = workersPart(page);
  const nodes = nodeTotals();
  const group = h("a", { href: href(["groups", page.params.name]) }, "Its group");
  const about = [
    "This pipeline belongs to another process, whose console has its graph and results. ",
    group,
    " shows the lag by partition.",
  ];
  return (pipeline) => {
    if (!state.isConnected)
      fill(page.root, head(page, state), waiting, figures.el, notice("info", about), workers.el, nodes.el, chart.el);
    patch(state, stateBadge(pipeline));
    patch(waiting, waitingNotice(page, pipeline));
    workers.update(pipeline);
    nodes.update(pipeline);
    figures.update(pipeline);
    chart.el.hidden = pipeline.lag_rows == null; // the rate comes from its offsets in topics
    chart.update(pipeline);
  };
}

/**
 * Run is the page of one run of a pipeline in this process.
 *  1. It has one stream, which carries the statistics and what the part on screen asks for.
 *  2. Its tabs keep what they have received, so the page stays useful after the process has exited.
 *  3. Statistics of another run start the page again, because the graph may have changed.
 */
class Run {
  #page;
  #stats;
  #id;
  #tabs;
  #figures;
  /** @type {Part | undefined} */
  #part;
  #stream = new AbortController();
  #exited = false;
  #state = h("span", { role: "status" });
  #notice = h("div");
  #nav = h("div");
  #scope = h("p", { class: "muted" }, "Rows are shown only from this worker's shards. The counters cover all workers.");
  #body = h("div");

  /** @param {Page} page @param {Graph} graph @param {Stats} stats */
  constructor(page, graph, stats) {
    this.#page = page;
    this.#stats = stats;
    this.#id = graph.run;
    const workers = workersPart(page);
    this.#tabs = [
      { view: null, title: "Graph", open: graphTab(page, graph) },
      { view: "results", title: "Results", open: resultsTab(page, graph) },
      { view: "tables", title: "Tables", open: tablesTab(page) },
      { view: "errors", title: "Errors", open: rejectedTab(page, graph, "error") },
      { view: "late", title: "Late rows", open: rejectedTab(page, graph, "late") },
      { view: "workers", title: "Workers", open: () => workers },
    ];
    const errors = linkTo(page, { view: "errors" });
    this.#figures = new Figures([
      ...FIGURES,
      ["Errors", (p) => noted(countLink(p.errors, errors), `and ${compact(p.late)} late`)],
    ]);
    const about = h("span", { class: "muted" }, stats.description);
    fill(
      page.root,
      head(page, [this.#state, about]),
      this.#notice,
      this.#figures.el,
      this.#nav,
      this.#scope,
      this.#body,
    );
    page.onQuery = () => this.follow();
  }

  /** Shows the part that the address names. */
  follow() {
    const part = this.#current().open();
    if (part.el !== this.#part?.el) fill(this.#body, part.el);
    this.#part = part;
    this.#draw();
    this.#listen(part);
  }

  #current() {
    return this.#tabs.find((tab) => tab.view === this.#page.query.get("view")) ?? this.#tabs[0];
  }

  /** @param {Part} part */
  #listen(part) {
    this.#stream.abort();
    this.#stream = new AbortController();
    // After a break, the edge or node in the query may be gone. So first see whether it is still the same run.
    let attempts = 0;
    const address = () => url(["pipelines", this.#page.params.name, "events"], attempts++ ? {} : part.query);
    /** @param {Stats} stats */
    const pipeline = (stats) => {
      if (stats.run !== this.#id) return this.#startOver();
      this.#stats = stats;
      this.#draw();
      if (part.query && attempts > 1) this.#listen(part);
    };
    const signal = AbortSignal.any([this.#page.signal, this.#stream.signal]);
    subscribe(address, signal, { ...part.events, pipeline, end: (end) => this.#end(end) }, (error) => {
      if (error.status === 403) this.#startOver();
      else patch(this.#notice, failure(error));
    });
  }

  #startOver() {
    this.#stream.abort();
    pipelinePage(this.#page);
  }

  /** @param {{reason: string, detail: string}} end */
  #end({ reason, detail }) {
    this.#exited = reason === "shutdown";
    patch(this.#notice, reason === "error" ? notice("bad", detail) : stateNotice(this.#stats, this.#exited));
  }

  #draw() {
    patch(this.#state, stateBadge(this.#stats));
    patch(this.#notice, waitingNotice(this.#page, this.#stats) ?? stateNotice(this.#stats, this.#exited));
    this.#drawTabs();
    this.#figures.update(this.#stats);
    this.#part?.update?.(this.#stats);
  }

  #drawTabs() {
    const current = this.#current();
    const shown = this.#tabs.filter((tab) => tab.view !== "workers" || tab === current || isShared(this.#stats));
    patch(
      this.#nav,
      tabs(
        "Views",
        shown.map(({ view, title }) => [title, linkTo(this.#page, { view }), view === current.view]),
      ),
    );
    const ownRows = this.#part?.query && (this.#stats.shards?.length ?? 0) > 1;
    this.#scope.hidden = !ownRows;
  }
}

/** @param {Page} page @param {import("../../lib/dom.js").Child} [badges] */
function head(page, badges) {
  return header({ title: page.params.name, crumbs: [["Pipelines", href(["pipelines"])]], badges });
}

/** @param {Stats} pipeline @param {boolean} exited */
function stateNotice(pipeline, exited) {
  const { state, error, warning, ended, restore } = pipeline;
  if (restore) {
    const progress = `${percent(restore.done / restore.total)} of about ${compact(restore.total)} changelog records.`;
    return notice("info", h("b", null, "State is being restored: "), progress);
  }
  if (state === "retrying") return notice("warn", h("b", null, "The pipeline is retrying. "), error);
  if (warning) return notice("warn", warning);
  if (state === "standby" && (pipeline.shards?.length ?? 0) > 1)
    return notice("info", "Other workers run this pipeline. This one takes over a shard if one of them stops.");
  if (state === "standby")
    return notice("info", "Another process runs this pipeline. This one takes over if that one stops.");
  if (isStalled(pipeline))
    return notice(
      "warn",
      h("b", null, "No rows are moving, "),
      "although there is work to do. If this lasts, check that the log and the sinks are up.",
    );
  if (!isOver(pipeline)) return null;
  const hint = [" Millrace has exited; ", h("code", null, "run --keep-open"), " keeps the console up after the end."];
  return notice(
    state === "failed" ? "bad" : "info",
    h("b", null, `The pipeline ${state}`),
    ended && ` at ${time(ended)} UTC`,
    ". These are its final figures.",
    exited && state !== "stopped" && hint,
    error && h("p", { class: "mono" }, error),
  );
}
