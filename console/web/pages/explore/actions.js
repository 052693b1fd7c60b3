// What can be done with an answer: download it, or copy its query.

import { getFile, url } from "../../lib/api.js";
import { fill, h, set } from "../../lib/dom.js";
import { offerCopy } from "../../ui/dialog.js";
import { button, notice } from "../../ui/parts.js";
import { withCode } from "../pipeline/status.js";
import { asChart, asCommand } from "./copy.js";
import { queryFailure } from "./parts.js";

/** @import { Answer, Parameters } from "../../lib/query.js" */

const HINTS = {
  command: "For a POSIX shell. Add `--brokers` unless the log listens at 127.0.0.1:9092.",
  URL: "It returns the rows as JSON; write `.csv` or `.parquet` for those formats. To share this page, copy the browser's address instead.",
  pipeline: "Save it as a file, and start it with `millrace run FILE --brokers ADDRESS`.",
  chart: "Add it to the pipeline's file, under its `charts` if it has some, and start the pipeline again.",
};
const NEEDS_SINK =
  "A chart reads a pipeline's results. Copy this query as a pipeline, run that with a `topic` sink, and explore `PIPELINE:SINK`.";
const SINK_IN_SQL = /(\b(from|join)|[,(])\s*['"](?!\d+:\d)[\w-]+:[\w.-]+['"]/i;

/**
 * @param {{query: Parameters, answer: Answer, plot: import("../../ui/plot.js").Plot, problem: Element, signal: AbortSignal}} view
 */
export function actions({ query, answer, plot, problem, signal }) {
  /** @param {keyof typeof HINTS} form @param {string} text */
  const offer = (form, text) => offerCopy(`Copy as ${form}`, text, withCode(HINTS[form]));
  /** @param {string} format */
  const save = (format) => () => download(query, format, signal);
  return [
    group("Download", problem, { CSV: save("csv"), JSON: save("json"), Parquet: save("parquet") }),
    group("Copy as", problem, {
      Command: () => offer("command", asCommand(query)),
      URL: () => offer("URL", new URL(url(["query.json"], query), location.href).href),
      Pipeline: () =>
        answer.pipeline ? offer("pipeline", answer.pipeline) : fill(problem, notice("info", answer.pipeline_error)),
      Chart: () =>
        query.source?.includes(":") || SINK_IN_SQL.test(query.sql ?? "")
          ? offer("chart", asChart(query, answer, plot.axes))
          : fill(problem, notice("info", withCode(NEEDS_SINK))),
    }),
  ];
}

/** @param {string} label @param {Element} problem @param {Record<string, () => unknown>} choices may be async */
function group(label, problem, choices) {
  const el = h("div", { class: "toolbar", role: "group", "aria-label": label });
  /** @param {() => unknown} act */
  async function run(act) {
    if (el.ariaBusy) return;
    set(el, { "aria-busy": true });
    fill(problem);
    try {
      await act();
    } catch (error) {
      fill(problem, queryFailure(error));
    }
    set(el, { "aria-busy": null });
  }
  const buttons = Object.entries(choices).map(([text, act]) => button(text, () => run(act)));
  return fill(el, h("span", { class: "muted" }, label), buttons);
}

/** A plain link would not show why a query fails. @param {Parameters} query @param {string} format @param {AbortSignal} signal */
async function download(query, format, signal) {
  const href = URL.createObjectURL(await getFile(url([`query.${format}`], query), signal));
  h("a", { href, download: `${query.source?.replace(":", "-") ?? "query"}.${format}` }).click();
  signal.addEventListener("abort", () => URL.revokeObjectURL(href));
}
