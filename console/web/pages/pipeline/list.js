import { get, subscribe, url } from "../../lib/api.js";
import { fill, h, patch, svg } from "../../lib/dom.js";
import { ago, duration, rate, time } from "../../lib/format.js";
import { href } from "../../lib/router.js";
import { badge, empty, failure, header, notice } from "../../ui/parts.js";
import { Table } from "../../ui/table.js";
import { countLink, stateBadge } from "./status.js";

/** @import { Pipeline } from "./model.js" */

/** @type {import("../../ui/table.js").Column<Pipeline>[]} */
const COLUMNS = [
  { title: "Pipeline", value: (p) => p.name, cell: nameCell, grow: true },
  { title: "State", value: (p) => p.state, cell: (p) => (p.waiting ? badge("waiting", "warn") : stateBadge(p)) },
  { title: "Workers", value: (p) => p.workers?.length, numeric: true, optional: true },
  { title: "Last minute", cell: (p) => sparkline(p.history.map((point) => point.in)), optional: true },
  { title: "Rows in", value: (p) => p.rows_in_per_second, text: (p) => rate(p.rows_in_per_second), numeric: true },
  { title: "Rows out", value: (p) => p.rows_out_per_second, text: (p) => rate(p.rows_out_per_second), numeric: true },
  { title: "Lag, rows", value: (p) => p.lag_rows, numeric: true },
  { title: "Lag, time", value: (p) => p.lag_seconds, text: (p) => duration(p.lag_seconds), numeric: true },
  { title: "Watermark (UTC)", value: (p) => p.watermark, text: (p) => time(p.watermark), numeric: true },
  { title: "Last commit", value: (p) => p.last_commit, text: (p) => ago(p.last_commit), numeric: true },
  { title: "Late", value: (p) => p.late, cell: (p) => countLink(p.late, link(p, "late")), numeric: true },
  { title: "Errors", value: (p) => p.errors, cell: (p) => countLink(p.errors, link(p, "errors")), numeric: true },
];

/**
 * Leads to this process's pipeline if it has one, and otherwise to the list.
 * @param {import("../../lib/router.js").Page} page
 */
export async function homePage(page) {
  /** @type {{pipelines: Pipeline[]}} */
  const { pipelines } = await get(url(["pipelines"]), page.signal);
  const local = pipelines.find((pipeline) => pipeline.local);
  location.replace(local ? link(local) : href(["pipelines"]));
}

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
    page,
    empty: empty("No pipelines yet", hint),
  });

  /** @param {{pipelines: Pipeline[], warning?: string}} list */
  function pipelines(list) {
    table.update(list.pipelines);
    const errors = list.pipelines.map((p) => Boolean(p.error) && notice("bad", h("b", null, p.name), `: ${p.error}`));
    patch(problems, list.warning && notice("warn", list.warning), errors);
  }
  /** @param {{reason: string, detail: string}} cause */
  function end({ reason, detail }) {
    if (reason === "error") patch(problems, notice("bad", detail));
  }
  fill(page.root, header({ title: "Pipelines" }), table.el, problems);
  subscribe(url(["events"]), page.signal, { pipelines, end }, (error) => patch(problems, failure(error)));
}

/** @param {Pipeline} pipeline @param {string} [view] */
function link({ name }, view) {
  return href(["pipelines", name], { view });
}

/** @param {Pipeline} pipeline */
function nameCell(pipeline) {
  const about = pipeline.local ? pipeline.description : badge("other process");
  return [h("a", { href: link(pipeline) }, pipeline.name), h("span", { class: "aside optional" }, about)];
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
