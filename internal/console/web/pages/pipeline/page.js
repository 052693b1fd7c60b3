import { connection, get, poll, subscribe, url } from "../../lib/api.js";
import { fill, h, patch } from "../../lib/dom.js";
import { compact, percent, time } from "../../lib/format.js";
import { href } from "../../lib/router.js";
import { Figures, failure, header, notice, tabs } from "../../ui/parts.js";
import { factsLine, pauseButton, reportNotices } from "./control.js";
import { Dashboard } from "./dashboard.js";
import { graphTab, nodeTotals, throughput } from "./flow.js";
import { isOver, isStalled, linkTo, unheard } from "./model.js";
import { rejectedTab } from "./rejected.js";
import { resultsTab } from "./results.js";
import {
  commitFigure,
  consoleLinks,
  flowFigure,
  lagFigure,
  pipelineBadge,
  rejectedFigure,
  stateName,
  timeFigure,
} from "./status.js";
import { tablesTab } from "./tables.js";
import { isShared, waitingNotice, workersPart } from "./workers.js";

/** @import { Page } from "../../lib/router.js" */
/** @import { Graph, Part, Pipeline, Stats } from "./model.js" */
/** @typedef {{el: import("../../lib/dom.js").Child, update?: (pipeline: Pipeline) => void}} RemotePart */

/** @param {Page} page @returns {Figures<Pipeline>} */
function pipelineFigures(page) {
  return new Figures([
    ["Rows in", (p) => flowFigure(p.rows_in_per_second, p.rows_in, isOver(p))],
    ["Rows out", (p) => flowFigure(p.rows_out_per_second, p.rows_out, isOver(p))],
    ["Lag", lagFigure],
    ["Watermark", (p) => timeFigure(p.watermark)],
    ["Last commit", commitFigure],
    ["Late", (p) => rejectedFigure(p.late, linkTo(page, { view: "late" }))],
    ["Errors", (p) => rejectedFigure(p.errors, linkTo(page, { view: "errors" }))],
  ]);
}

/**
 * Shows a pipeline. It waits for one that is not there, which after a restart is a matter of moments.
 * @param {Page} page @param {Dashboard} dashboard outlives a run, so that a restart does not empty it
 */
export function pipelinePage(page, dashboard = new Dashboard(page)) {
  const found = new AbortController();
  const address = url(["pipelines", page.params.name]);
  const signal = AbortSignal.any([page.signal, found.signal]);
  const showRemote = remoteView(page, dashboard, signal);
  /** The dashboard reports an outage itself, and keeps its values. @param {{status: number}} error */
  const onError = (error) =>
    (dashboard.el.isConnected && error.status >= 500) || patch(page.root, head(page), failure(error));
  /** @param {Stats} stats */
  async function show(stats) {
    if (!stats.local) return showRemote(stats);
    new Run(page, await get(`${address}/graph`, page.signal), stats, dashboard).follow();
    found.abort();
  }
  page.onQuery = undefined;
  poll(address, signal, show, { onError });
}

/**
 * Returns a function that shows what the log knows of a pipeline in another process.
 * @param {Page} page @param {Dashboard} dashboard @param {AbortSignal} signal @returns {(pipeline: Pipeline) => void}
 */
function remoteView(page, dashboard, signal) {
  const state = h("span");
  const figures = pipelineFigures(page);
  const chart = throughput(["in", "out"]);
  const [facts, notices, about] = [h("span"), h("div", { class: "stack" }), h("div")];
  const pause = pauseButton();
  const workers = workersPart(page);
  const nodes = nodeTotals();
  const [nav, body] = [h("div"), h("div", { class: "page" })];
  /** @type {{view: string | null, title: string, open: (signal: AbortSignal) => RemotePart}[]} */
  const views = [
    { view: null, title: "Overview", open: () => ({ el: [about, workers.el, nodes.el, chart.el] }) },
    { view: "dashboard", title: "Dashboard", open: (signal) => ({ el: dashboard.open(signal).el }) },
    { view: "errors", title: "Errors", open: rejectedTab(page, undefined, "error") },
    { view: "late", title: "Late rows", open: rejectedTab(page, undefined, "late") },
  ];
  let visit = new AbortController();
  /** @type {RemotePart} */
  let part;
  function follow() {
    visit.abort();
    visit = new AbortController();
    const current = views.find(({ view }) => view === page.query.get("view")) ?? views[0];
    patch(
      nav,
      tabs(
        "Views",
        views.map(({ view, title }) => [title, linkTo(page, { view }), view === current.view]),
      ),
    );
    part = current.open(AbortSignal.any([signal, visit.signal]));
    fill(body, part.el);
    if (shown) part.update?.(shown);
  }
  /** @type {Pipeline | undefined} */
  let shown;
  connection.addEventListener("unreachable", () => shown && state.isConnected && show(unheard(shown)), { signal });
  /** @param {Pipeline} pipeline */
  function show(pipeline) {
    shown = pipeline;
    if (!state.isConnected) {
      fill(page.root, head(page, [state, facts], pause.el), notices, figures.el, nav, body);
      page.onQuery = follow;
      follow();
    }
    part.update?.(pipeline);
    dashboard.update(pipeline);
    patch(state, pipelineBadge(pipeline));
    patch(facts, factsLine(pipeline));
    patch(notices, loggedNotice(pipeline), reportNotices(pipeline), waitingNotice(page, pipeline));
    patch(about, elsewhereNotice(pipeline));
    pause.update(pipeline);
    workers.el.hidden = !pipeline.workers;
    workers.update(pipeline);
    nodes.update(pipeline);
    figures.update(pipeline);
    chart.el.hidden = isOver(pipeline) || (pipeline.lag_rows ?? pipeline.rows_in) == null;
    chart.update(pipeline);
  }
  return show;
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
  #dashboard;
  #figures;
  /** @type {Part | undefined} */
  #part;
  #stream = new AbortController();
  #visit = new AbortController();
  #exited = false;
  #state = h("span", { role: "status" });
  #facts = h("span");
  #pause = pauseButton();
  #notice = h("div");
  #reports = h("div", { class: "stack" });
  #nav = h("div");
  #scope = h("p", { class: "muted" }, "Rows are shown only from this worker's shards. The counters cover all workers.");
  #body = h("div");

  /** @param {Page} page @param {Graph} graph @param {Stats} stats @param {Dashboard} dashboard */
  constructor(page, graph, stats, dashboard) {
    this.#dashboard = dashboard;
    this.#page = page;
    this.#stats = stats;
    this.#id = graph.run;
    const workers = workersPart(page);
    this.#tabs = [
      { view: null, title: "Graph", open: graphTab(page, graph) },
      { view: "dashboard", title: "Dashboard", open: dashboard.open.bind(dashboard) },
      { view: "results", title: "Results", open: resultsTab(page, graph) },
      { view: "tables", title: "Tables", open: tablesTab(page) },
      { view: "errors", title: "Errors", open: rejectedTab(page, graph, "error") },
      { view: "late", title: "Late rows", open: rejectedTab(page, graph, "late") },
      { view: "workers", title: "Workers", open: () => workers },
    ];
    this.#figures = pipelineFigures(page);
    fill(
      page.root,
      head(page, [this.#state, this.#facts], this.#pause.el, stats.description),
      this.#notice,
      this.#reports,
      this.#figures.el,
      this.#nav,
      this.#scope,
      this.#body,
    );
    page.onQuery = () => this.follow();
  }

  /** Shows the part that the address names. */
  follow() {
    this.#visit.abort();
    this.#visit = new AbortController();
    const part = this.#current().open(AbortSignal.any([this.#page.signal, this.#visit.signal]));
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
    connection.addEventListener("unreachable", () => this.#doubt(), { signal });
    subscribe(address, signal, { ...part.events, pipeline, end: (end) => this.#end(end) }, (error) => {
      if (error.status === 403) this.#startOver();
      else patch(this.#notice, failure(error));
    });
  }

  #doubt() {
    this.#stats = unheard(this.#stats);
    this.#draw();
  }

  #startOver() {
    this.#stream.abort();
    this.#visit.abort();
    pipelinePage(this.#page, this.#dashboard);
  }

  /** @param {{reason: string, detail: string}} end */
  #end({ reason, detail }) {
    this.#exited = reason === "shutdown";
    patch(this.#notice, reason === "error" ? notice("bad", detail) : stateNotice(this.#stats, this.#exited));
  }

  #draw() {
    patch(this.#state, pipelineBadge(this.#stats));
    patch(this.#notice, waitingNotice(this.#page, this.#stats) ?? stateNotice(this.#stats, this.#exited));
    patch(this.#facts, factsLine(this.#stats));
    patch(this.#reports, reportNotices(this.#stats));
    this.#pause.update(this.#stats);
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
    const ownRows = this.#part?.query && !this.#part.readsTopic && (this.#stats.shards?.length ?? 0) > 1;
    this.#scope.hidden = !ownRows;
  }
}

/** @param {Page} page @param {Node[]} [badges] @param {Node} [actions] @param {string} [about] */
function head(page, badges, actions, about) {
  return header({ title: page.params.name, crumbs: [["Pipelines", href(["pipelines"])]], badges, actions, about });
}

/** Explains a state that was read from the log. @param {Pipeline} pipeline */
function loggedNotice({ state, warning }) {
  if (state === "unknown" && warning)
    return notice("warn", h("b", null, "The log has not answered about it: "), warning);
  if (state !== "lost") return warning && notice("warn", warning);
  const why =
    "Its worker sends no heartbeat and left no final report: it was killed, is frozen, or cannot reach the log.";
  return notice("bad", h("b", null, "The pipeline is lost. "), why);
}

/** @param {Pipeline} pipeline */
function elsewhereNotice(pipeline) {
  const links = consoleLinks(pipeline).flatMap((link, i) => [i > 0 && ", ", link]);
  return notice(
    "info",
    pipeline.workers || pipeline.state === "unknown"
      ? "This pipeline belongs to another process, whose console has its graph and results"
      : "No worker runs this pipeline now",
    links.length > 0 && [": open the console of ", ...links],
    ". ",
    h("a", { href: href(["groups", pipeline.name]) }, "Its group"),
    " shows the lag by partition.",
  );
}

/** @param {Stats} pipeline @param {boolean} exited */
function stateNotice(pipeline, exited) {
  const { state, error, warning, ended, restore } = pipeline;
  if (restore) {
    const progress = `${percent(restore.done / restore.total)} of about ${compact(restore.total)} changelog records.`;
    return notice("info", h("b", null, "State is being restored: "), progress);
  }
  if (state === "retrying") return notice("warn", h("b", null, "The pipeline is retrying. "), error);
  if (warning && !isOver(pipeline)) return notice("warn", warning);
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
    h("b", null, `The pipeline ${stateName(pipeline)}`),
    ended && ` at ${time(ended)} UTC`,
    ". These are its final figures.",
    exited && state !== "stopped" && hint,
    error && h("p", { class: "mono" }, error),
  );
}
