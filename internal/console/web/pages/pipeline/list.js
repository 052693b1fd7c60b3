import { connection, subscribe, url } from "../../lib/api.js";
import { fill, h, patch, svg } from "../../lib/dom.js";
import { ago, integer, rate } from "../../lib/format.js";
import { href } from "../../lib/router.js";
import { empty, failure, header, notice } from "../../ui/parts.js";
import { Table } from "../../ui/table.js";
import { isOver, unheard } from "./model.js";
import {
  consoleLinks,
  countLink,
  flowFigure,
  lagFigure,
  moment,
  noted,
  pipelineBadge,
  sentence,
  stalls,
  stateName,
} from "./status.js";

/** @import { Pipeline } from "./model.js" */

/** @type {import("../../ui/table.js").Column<Pipeline>[]} */
const COLUMNS = [
  { title: "Pipeline", value: (p) => p.name, cell: nameCell, grow: true },
  { title: "Status", value: stateName, cell: stateCell },
  { title: "Version", value: (p) => p.version, mono: true, optional: true },
  { title: "Workers", value: (p) => p.workers?.length, cell: workersCell, optional: true },
  { title: "Last minute", cell: (p) => sparkline(p.history.map((point) => point.in)), optional: true },
  {
    title: "Rows in",
    value: (p) => p.rows_in_per_second,
    cell: (p) => flowFigure(p.rows_in_per_second, p.rows_in, isOver(p)),
    numeric: true,
    optional: true,
  },
  {
    title: "Rows out",
    value: (p) => p.rows_out_per_second,
    cell: (p) => flowFigure(p.rows_out_per_second, p.rows_out, isOver(p)),
    numeric: true,
  },
  { title: "Lag", value: (p) => p.lag_rows, cell: lagFigure, numeric: true },
  { title: "Last commit", value: (p) => p.last_commit, text: (p) => ago(p.last_commit), numeric: true },
  { title: "Late", value: (p) => p.late, cell: (p) => countLink(p.late, link(p, "late")), numeric: true },
  { title: "Errors", value: (p) => p.errors, cell: (p) => countLink(p.errors, link(p, "errors")), numeric: true },
];

/** @param {import("../../lib/router.js").Page} page */
export function pipelinesPage(page) {
  const problems = h("div", { class: "stack" });
  const hint = [
    "A pipeline appears here when it runs on this log: ",
    h("code", null, "millrace run FILE --brokers ADDRESS"),
  ];
  const table = new Table({
    label: "Pipelines",
    columns: COLUMNS,
    key: (p) => p.name,
    filter: true,
    stacked: true,
    page,
    empty: empty("No pipelines yet", hint),
  });

  /** @type {Pipeline[]} */
  let shown = [];
  connection.addEventListener("unreachable", () => shown.length && table.update(shown.map(unheard)), {
    signal: page.signal,
  });

  /** @param {{pipelines: Pipeline[], warning?: string}} list */
  function pipelines(list) {
    shown = list.pipelines;
    table.update(list.pipelines);
    patch(problems, list.warning && notice("warn", list.warning));
  }
  /** @param {{reason: string, detail: string}} cause */
  function end({ reason, detail }) {
    if (reason === "error") patch(problems, notice("bad", detail));
  }
  fill(page.root, header({ title: "Pipelines" }), problems, h("div", { class: "pipelines" }, table.el));
  subscribe(url(["events"]), page.signal, { pipelines, end }, (error) => patch(problems, failure(error)));
}

/** @param {Pipeline} pipeline @param {string} [view] */
function link({ name }, view) {
  return href(["pipelines", name], { view });
}

/** @param {Pipeline} pipeline */
function nameCell(pipeline) {
  const { name, description, error, last_error: last, pause } = pipeline;
  const text = error || last?.text;
  return [
    h("a", { href: link(pipeline) }, name),
    h("span", { class: "aside optional" }, description),
    pause &&
      h(
        "small",
        { class: "clamped" },
        `${pause.held ? "Held" : "Paused"} by ${pause.by}`,
        pause.reason && `: ${pause.reason}`,
      ),
    ...stalls(pipeline).map((stall) => h("small", { class: "clamped" }, sentence(stall.text))),
    text &&
      h("small", { class: "clamped" }, last?.at && last.text === text && ["Error at ", moment(last.at), ": "], text),
  ];
}

/** @param {Pipeline} pipeline */
function stateCell(pipeline) {
  const age = ago(pipeline.since).replace(/(.*) ago/, pipeline.state === "lost" ? "seen $&" : "for $1");
  return noted(pipelineBadge(pipeline), Boolean(pipeline.since) && !stalls(pipeline).length && age);
}

/** @param {Pipeline} pipeline */
function workersCell(pipeline) {
  const [first] = consoleLinks(pipeline);
  const count = pipeline.workers?.length ?? 0;
  if (pipeline.local || !first) return noted(integer(count), pipeline.local && "this process");
  return noted(first, count > 1 && `and ${count - 1} more`);
}

/** @param {number[]} values one a second, at most 60 */
function sparkline(values) {
  const peak = Math.max(0, ...values);
  const points = values.map(
    (value, i) => `${(60 - values.length + i) * 1.5},${(19 - (16 * value) / (peak || 1)).toFixed(1)}`,
  );
  return svg(
    "svg",
    { class: "sparkline", width: 90, height: 20, role: "img", "aria-label": `Peak ${rate(peak)}` },
    svg("path", { d: "M0 19.5H90" }),
    svg("polyline", { points: points.join(" ") }),
  );
}
