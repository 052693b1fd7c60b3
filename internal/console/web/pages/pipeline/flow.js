// The tab "Graph": the diagram, and below it the selected node or edge, or else an overview.

import { fill, h, inUse } from "../../lib/dom.js";
import { bytes, integer, percent, rate } from "../../lib/format.js";
import { Chart } from "../../ui/chart.js";
import { notice, section } from "../../ui/parts.js";
import { Table } from "../../ui/table.js";
import { Diagram } from "./diagram.js";
import { ERROR_PORT, isOver, linkTo } from "./model.js";
import { nodePanel, tapPanel } from "./panels.js";

/** @import { Page } from "../../lib/router.js" */
/** @import { Graph, NodeStats, Part, Pipeline } from "./model.js" */

const STATE_COLUMNS = [
  { ...measure("Memory", (n) => n.state_bytes, bytes), optional: true },
  { ...measure("Disk", (n) => n.state_disk_bytes, bytes), optional: true },
];

/** @param {Page} page @param {Graph} graph @returns {() => Part} */
export function graphTab(page, graph) {
  const diagram = new Diagram(graph, (query) => linkTo(page, query));
  const below = h("div", { class: "below stack" });
  const el = h("div", { class: "page" }, diagram.el, below);
  el.addEventListener("keydown", ({ key }) => {
    if (key === "Escape" && below.querySelector(".panel")) location.assign(linkTo(page));
  });
  return () => {
    const node = graph.nodes.find(({ id }) => id === page.query.get("node"));
    const edge = graph.edges.find(({ id }) => id === page.query.get("edge"));
    const panel = node ? nodePanel(page, graph, node) : edge && tapPanel(page, graph, edge);
    const part = panel ?? overview(page, graph);
    const gone = !panel && (page.query.get("node") ?? page.query.get("edge"));
    diagram.select(node ?? edge);
    if (inUse(below)) diagram.focus();
    fill(below, gone && notice("warn", `The graph has no “${gone}”. The pipeline may have changed.`), part.el);
    if (el.isConnected) panel?.el.firstElementChild?.scrollIntoView({ block: "nearest" });
    return {
      ...part,
      el,
      update(stats) {
        diagram.update(stats);
        part.update?.(stats);
      },
    };
  };
}

/** Returns a chart of rows per second. @param {("in" | "out")[]} directions */
export function throughput(directions) {
  const chart = new Chart({ label: "Rows per second", unit: "/s", format: rate });
  return {
    el: section("Throughput", h("div", { class: "card" }, chart.el)),
    /** @param {Pipeline} pipeline */
    update({ history }) {
      chart.update(
        directions.map((d) => ({ name: `rows ${d}`, points: history.map((p) => [Date.parse(p.time), Number(p[d])]) })),
      );
    },
  };
}

/** Returns a table of the counters that the shards of a pipeline in other processes report. */
export function nodeTotals() {
  /** @type {Table<NodeStats>} */
  const table = new Table({
    label: "Components",
    key: (n) => n.id,
    columns: [
      { title: "Name", value: (n) => n.id, grow: true },
      { ...measure("Rows in", (n) => n.rows_in, integer), optional: true },
      measure("Rows out", (n) => n.rows_out, integer),
      ...STATE_COLUMNS,
      measure("Late", (n) => n.late, integer),
      measure("Errors", (n) => n.errors, integer),
    ],
  });
  const el = section("Components", table.el);
  return {
    el,
    /** @param {Pipeline} pipeline */
    update({ nodes }) {
      el.hidden = !nodes;
      table.update(nodes ?? []);
    },
  };
}

/** @param {Page} page @param {Graph} graph @returns {Part} */
function overview(page, graph) {
  const chart = throughput(["in", "out"]);
  const nodes = new Map(graph.nodes.map((node) => [node.id, node]));
  let over = false;
  /** @param {string} title @param {"rows_in" | "rows_out"} rows @param {string} except the kind of node that has none */
  const flow = (title, rows, except) =>
    measure(
      title,
      (n) =>
        nodes.get(n.id)?.kind === except ? undefined : n[over ? rows : /** @type {const} */ (`${rows}_per_second`)],
      (amount) => (over ? integer(amount) : rate(amount)),
    );
  const table = new Table({
    label: "Components",
    key: (n) => n.id,
    page,
    columns: [
      { title: "Name", value: (n) => n.id, link: (n) => linkTo(page, { node: n.id }), grow: true },
      { ...flow("In", "rows_in", "source"), optional: true },
      flow("Out", "rows_out", "sink"),
      measure("Busy", (n) => n.busy, percent),
      { ...measure("Waiting", (n) => n.waiting, percent), optional: true },
      ...STATE_COLUMNS,
      { title: "Late", value: (n) => n.late, numeric: true },
      { title: "Errors", value: (n) => n.errors, numeric: true },
    ],
  });
  return {
    el: h("div", { class: "halves overview" }, chart.el, section("Components", table.el)),
    update(stats) {
      over = isOver(stats);
      chart.update(stats);
      table.update(stats.nodes.filter(({ id }) => id !== ERROR_PORT));
    },
  };
}

/**
 * @param {string} title @param {(n: NodeStats) => number | undefined} value @param {typeof rate} format
 * @returns {import("../../ui/table.js").Column<NodeStats>}
 */
function measure(title, value, format) {
  return { title, value, text: (n) => format(value(n)), numeric: true };
}
