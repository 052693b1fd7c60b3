// What can be done with an answer: download it, or copy its query.

import { get, getFile, url } from "../../lib/api.js";
import { fill, h, set } from "../../lib/dom.js";
import { notesOn } from "../../lib/query.js";
import { offerCopy } from "../../ui/dialog.js";
import { button, notice } from "../../ui/parts.js";
import { withCode } from "../pipeline/status.js";
import { asCommand } from "./copy.js";
import { formFailure, IN_FORM } from "./form.js";

/** @import { Answer, Parameters } from "../../lib/query.js" */

const HINTS = {
  command: "For a POSIX shell. Add `--brokers` unless the log listens at 127.0.0.1:9092.",
  URL: "It returns the rows as JSON; write `.csv` or `.parquet` for those formats. To share this page, copy the browser's address instead.",
  pipeline:
    "Save it as a file, and start it with `millrace run FILE --brokers ADDRESS`, which prints the link to its dashboard.",
  chart:
    "Add it to the pipeline's file, without its first line if that has `charts` already, and start the pipeline again.",
};

/**
 * @param {{query: Parameters, answer: Answer, plot: import("../../ui/plot.js").Plot, problem: Element, signal: AbortSignal}} view
 */
export function actions({ query, answer, plot, problem, signal }) {
  /** @param {keyof typeof HINTS} form @param {string} text @param {string[]} notes */
  function offer(form, text, notes = []) {
    const warnings = notes.map((note) => notice("warn", note));
    offerCopy(`Copy as ${form}`, text, withCode(HINTS[form]), warnings);
  }
  /** The server writes the text and lints it, or says why there is none. @param {"pipeline" | "chart"} form */
  const paste = (form) => async () => {
    const axes = plot.axes && JSON.stringify(plot.axes);
    const { text, notes } = await get(url(["query", form], { ...query, ...IN_FORM, axes }), signal);
    // A chart finds these notes itself. A pipeline reads the same input, but its charts know only its own sink.
    const gaps = form === "pipeline" && notesOn(answer, "incomplete").replaceAll(/^incomplete: /gm, "");
    const incomplete = `The answer is incomplete, and the new pipeline's charts will not say so: ${gaps}.`;
    offer(form, text, gaps ? [incomplete, ...(notes ?? [])] : notes);
  };
  /** @param {string} format */
  const save = (format) => () => download(query, format, signal);
  return [
    group("Download", problem, { CSV: save("csv"), JSON: save("json"), Parquet: save("parquet") }),
    group("Copy as", problem, {
      Command: () => offer("command", asCommand(query)),
      URL: () => offer("URL", new URL(url(["query.json"], query), location.href).href),
      Pipeline: paste("pipeline"),
      Chart: paste("chart"),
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
      fill(problem, formFailure(error));
    }
    set(el, { "aria-busy": null });
  }
  const buttons = Object.entries(choices).map(([text, act]) => button(text, () => run(act)));
  return fill(el, h("span", { class: "muted" }, label), buttons);
}

/** A plain link would not show why a query fails. @param {Parameters} query @param {string} format @param {AbortSignal} signal */
async function download(query, format, signal) {
  const href = URL.createObjectURL(await getFile(url([`query.${format}`], { ...query, ...IN_FORM }), signal));
  h("a", { href, download: `${query.source?.replace(":", "-") ?? "query"}.${format}` }).click();
  signal.addEventListener("abort", () => URL.revokeObjectURL(href));
}
