// What opens below the diagram when a node or an edge is selected.

import { h, patch, set, setText } from "../../lib/dom.js";
import { bytes, compact, duration, integer, percent, plural, rate } from "../../lib/format.js";
import { href } from "../../lib/router.js";
import { codeBlock } from "../../ui/json.js";
import { badge, Figures, iconButton, notice } from "../../ui/parts.js";
import { exploreLink } from "../explore/parts.js";
import { Feed } from "./feed.js";
import { ERROR_PORT, edgeName, isOver, linkTo } from "./model.js";
import { countLink, flowFigure, noted, timeFigure } from "./status.js";

/** @import { Child } from "../../lib/dom.js" */
/** @import { Page } from "../../lib/router.js" */
/** @import { Edge, Graph, GraphNode, NodeStats, Part, Row, Rows } from "./model.js" */

const TAP_ROWS = 50;

/** @param {Page} page @param {Graph} graph @param {GraphNode} node @returns {Part} */
export function nodePanel(page, graph, node) {
  const figures = nodeFigures(page, node);
  const state = stateFigures();
  state.el.hidden = true;
  const remote = remoteFigures();
  const problem = h("div");
  const results = node.results && h("a", { href: linkTo(page, { view: "results", node: node.id }) }, "Show results");
  const topic =
    node.topic && /^[\w.-]+$/.test(node.topic) && h("a", { href: href(["topics", node.topic]) }, `Topic ${node.topic}`);
  const source = node.kind === "sink" ? `${page.params.name}:${node.name}` : (node.topic ?? "");
  const about = [
    badge(`${node.verb} ${node.kind}`),
    h("span", { class: "muted" }, node.description),
    topic,
    results,
    topic && exploreLink({ source }),
  ];
  return {
    el: panel(
      page,
      node.name,
      about,
      node.id !== ERROR_PORT && figures.el,
      state.el,
      remote.el,
      problem,
      definition(page, graph, node),
    ),
    update({ nodes }) {
      const stats = nodes.find(({ id }) => id === node.id);
      if (!stats) return;
      figures.update(stats);
      state.el.hidden = stats.state_bytes == null;
      if (!state.el.hidden) state.update(/** @type {Required<NodeStats>} */ (stats));
      remote.el.hidden = stats.backlog_bytes == null && !stats.snapshot && !stats.outage;
      if (!remote.el.hidden) remote.update(stats);
      // It has no role, or a screen reader would announce every failed row.
      patch(
        problem,
        stats.last_error &&
          set(notice("bad", h("b", null, "Last error at this worker: "), stats.last_error), { role: null }),
      );
    },
  };
}

/** @param {Page} page @param {Graph} graph @param {Edge} edge @returns {Part} */
export function tapPanel(page, graph, edge) {
  const feed = new Feed("Rows on the edge");
  const pruned = h("p", { class: "muted" });
  const schema = edge.port ? [] : (graph.nodes.find(({ id }) => id === edge.from)?.schema ?? []);
  const flow = h("span", { class: "muted" });
  /** @type {Row[]} newest first */
  let rows = [];
  let count = 0;
  /** @param {Rows} sample */
  function tap(sample) {
    const numbered = sample.rows.map((row) => ({ ...row, seq: count++ })); // each connection counts from the start
    rows = [...numbered.reverse(), ...rows].slice(0, TAP_ROWS);
    feed.showRows(sample.columns, rows, sample.table);
    const unused = schema.map(({ name }) => name).filter((name) => !sample.columns.some((c) => c.name === name));
    setText(pruned, unused.length ? `Left out because no downstream component reads them: ${unused.join(", ")}` : "");
  }
  return {
    el: panel(page, edgeName(graph, edge), [flow, feed.controls], feed.el, pruned),
    query: { tap: edge.id },
    events: { tap },
    update(stats) {
      const counts = stats.edges.find(({ id }) => id === edge.id);
      setText(flow, `A live sample of ${rate(counts?.rows_per_second)}; ${plural(counts?.rows, "row")} so far`);
      if (isOver(stats)) feed.whenEmpty("No rows flow any more", "An edge shows rows only while the pipeline runs.");
      else feed.whenEmpty("Waiting for rows", "They appear here as they pass this edge.");
    },
  };
}

/** @param {Page} page @param {string} title @param {Child} about @param {Child[]} content */
function panel(page, title, about, ...content) {
  const close = iconButton("close", "Close", () => location.assign(linkTo(page)));
  const head = h("div", { class: "panel-head" }, h("div", { class: "toolbar" }, h("h2", null, title), about), close);
  return h("section", { class: "section panel", "aria-label": title }, head, ...content);
}

/** @param {Page} page @param {GraphNode} node @returns {Figures<NodeStats>} */
function nodeFigures(page, { id, kind }) {
  const [errors, late] = ["errors", "late"].map((view) => linkTo(page, { view, node: id }));
  return new Figures([
    ["Rows in", (n) => (kind === "source" ? flowFigure() : flowFigure(n.rows_in_per_second, n.rows_in))],
    ["Rows out", (n) => (kind === "sink" ? flowFigure() : flowFigure(n.rows_out_per_second, n.rows_out))],
    ["Busy", (n) => noted(percent(n.busy), `${percent(n.waiting)} waiting`)],
    ["Watermark", (n) => timeFigure(n.watermark)],
    ["Errors", (n) => noted(countLink(n.errors, errors), leftOut(n, late))],
  ]);
}

/** @param {NodeStats} n @param {string} lateRows their address */
function leftOut(n, lateRows) {
  if (n.too_old) return `and ${compact(n.too_old)} too old`;
  return n.late ? ["and ", h("a", { href: lateRows }, `${compact(n.late)} late`)] : "and 0 late";
}

/** @returns {Figures<Required<NodeStats>>} */
function stateFigures() {
  return new Figures([
    ["State in memory", (n) => noted(bytes(n.state_bytes), plural(n.state_keys - n.state_keys_on_disk, "key"))],
    ["State on disk", (n) => noted(bytes(n.state_disk_bytes), `${plural(n.state_keys_on_disk, "key")} only there`)],
    ["Misses", (n) => noted(rate(n.state_misses_per_second), `${integer(n.state_misses)} in total`)],
    ["Evictions", (n) => noted(compact(n.state_evictions), "entries")],
    ["Stalled", (n) => noted(duration(n.state_stalled_seconds), "by evictions")],
  ]);
}

/** @returns {Figures<NodeStats>} */
function remoteFigures() {
  return new Figures([
    ["Connection", (n) => noted(n.outage ? "Retrying" : "Up", n.outage ?? "no outage")],
    ["Backlog", (n) => noted(bytes(n.backlog_bytes), "waiting")],
    ["Snapshot", ({ snapshot }) => snapshotFigure(snapshot)],
  ]);
}

/** @param {NodeStats["snapshot"]} snapshot */
function snapshotFigure(snapshot) {
  if (!snapshot) return noted(percent(undefined), "none is running");
  return noted(percent(snapshot.done / snapshot.total), `of about ${plural(snapshot.total, "row")}`);
}

/** @param {Page} page @param {Graph} graph @param {GraphNode} node */
function definition(page, graph, node) {
  const expressions = node.expressions.map(({ field, text }) => [field, text]);
  const schema = node.schema.map(({ name, type }) => [name, node.key.includes(name) ? `${type} (key)` : type]);
  const edges = graph.edges.filter(({ from, to }) => from === node.id || to === node.id);
  const taps = edges.map((edge) => h("a", { href: linkTo(page, { edge: edge.id }) }, edgeName(graph, edge)));
  return h(
    "div",
    { class: "card halves" },
    node.yaml &&
      h(
        "div",
        { class: "stack" },
        h("h3", null, "Definition", h("code", { class: "aside" }, `${node.file ?? graph.path}:${node.line}`)),
        yamlView(node),
        expressions.length > 0 && [h("h3", null, "Expressions"), terms(expressions)],
      ),
    h(
      "div",
      { class: "stack" },
      h("h3", null, "Schema"),
      terms(schema),
      h("h3", null, "Live rows"),
      h("p", { class: "links" }, taps),
    ),
  );
}

/** @param {string[][]} pairs */
function terms(pairs) {
  return h(
    "dl",
    { class: "terms mono" },
    pairs.flatMap(([term, text]) => [h("dt", null, term), h("dd", null, text)]),
  );
}

/** Returns a node's lines of the pipeline file, with their numbers. @param {GraphNode} node */
function yamlView({ yaml, line }) {
  const lines = yaml
    .trimEnd()
    .split("\n")
    .map((text, i) => {
      const [, indent, key, rest] = text.match(/^(\s*(?:- )?)([\w.-]+(?=:))?(.*)$/s) ?? [];
      return h(
        "span",
        { "data-line": line + i },
        indent,
        h("span", { class: "key" }, key),
        rest[0] === "#" ? h("span", { class: "muted" }, rest) : rest,
        "\n",
      );
    });
  return codeBlock(lines);
}
