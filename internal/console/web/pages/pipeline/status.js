// How the state of a pipeline or a node is shown, wherever it appears.

import { h } from "../../lib/dom.js";
import { ago, compact, duration, integer, NONE, plural, rate, time } from "../../lib/format.js";
import { href } from "../../lib/router.js";
import { badge } from "../../ui/parts.js";
import { isOver } from "./model.js";

/** @import { Pipeline } from "./model.js" */

/** @type {Record<string, import("../../ui/parts.js").Tone>} the other states are steps towards running */
const TONES = {
  running: "ok",
  retrying: "warn",
  unknown: "warn",
  failed: "bad",
  lost: "bad",
  finished: "idle",
  stopped: "idle",
};

/** A worker's own "ended" is "finished" in the log. @param {{state: string}} pipeline */
export function stateName({ state }) {
  return state === "ended" ? "finished" : state;
}

/** @param {{state: string}} pipeline */
export function stateBadge(pipeline) {
  const name = stateName(pipeline);
  const shape = name === "paused" ? name : name === "finished" ? "ok" : undefined;
  return badge(name, TONES[name] ?? "info", shape);
}

/** Returns what keeps a running pipeline from writing: a label and the server's text. @param {Pipeline} pipeline */
export function stalls({ delays = [], empty_topics: empty = [] }) {
  return [
    ...delays.filter((delay) => delay.stalled).map(({ text }) => ({ label: "results wait", text })),
    ...empty.map(({ text }) => ({ label: "empty topic", text })),
  ];
}

/** Is stateBadge, but not green for a pipeline that is kept from writing. @param {Pipeline} pipeline */
export function pipelineBadge(pipeline) {
  if (pipeline.state !== "running") return stateBadge(pipeline);
  const label = pipeline.waiting ? "waiting" : stalls(pipeline)[0]?.label;
  return label ? badge(label, "warn") : stateBadge(pipeline);
}

/** Returns "2026-01-01 12:00:03 UTC". @param {string} at */
export function moment(at) {
  return h("time", { datetime: at }, `${time(at)} UTC`);
}

/** Returns a text with its backquoted parts as code. @param {string} text */
export function withCode(text) {
  return text.split(/`([^`\n]+)`/).map((part, i) => (i % 2 ? h("code", null, part) : part));
}

/** Returns a message of the server as a sentence. @param {string} text */
export function sentence(text) {
  return withCode(`${text[0].toUpperCase()}${text.slice(1)}. `);
}

/** Returns what a node has lost, why and when. @param {import("./model.js").Loss} loss */
export function lossText({ text, first, last }) {
  return [
    ...sentence(text),
    h("span", { class: "muted" }, "First at ", moment(first), ", last at ", moment(last), "."),
  ];
}

/** Returns links to the consoles of the workers in other processes. @param {Pipeline} pipeline */
export function consoleLinks({ name, worker: own, workers = [] }) {
  return workers.flatMap(({ name: worker, console: origin }) =>
    worker !== own && origin && /^https?:\/\//.test(origin) && origin !== location.origin
      ? h("a", { href: `${origin}/${href(["pipelines", name])}`, title: origin }, `worker ${worker}`)
      : [],
  );
}

/** @param {{late?: number, errors?: number}} counts */
export function rejectBadges({ late, errors }) {
  return [
    Boolean(errors) && badge(`${compact(errors)} failed`, "bad"),
    Boolean(late) && badge(`${compact(late)} late`, "warn"),
  ];
}

/**
 * Returns a figure with a line of small print.
 * @param {import("../../lib/dom.js").Leaf} value @param {import("../../lib/dom.js").Child} note
 */
export function noted(value, note) {
  return [value, h("small", null, note)];
}

/** @param {number} [perSecond] @param {number} [total] */
export function flowFigure(perSecond, total, over = false) {
  if (over && total != null) return noted(integer(total), "in total");
  return noted(rate(perSecond), total != null && plural(total, "row"));
}

/** @param {string | undefined} at */
export function timeFigure(at) {
  const [date, clock] = time(at).split(" ");
  return at ? noted(`${clock}Z`, date) : NONE;
}

/** @param {Pipeline} pipeline */
export function lagFigure({ lag_rows: rows, lag_seconds: seconds }) {
  if (rows == null) return noted(NONE, "not measured");
  return noted(`${compact(rows)} ${rows === 1 ? "row" : "rows"}`, seconds != null && `${duration(seconds)} behind`);
}

/** After a run's end the page may get no more updates, and "just now" would stay. @param {Pipeline} pipeline */
export function commitFigure(pipeline) {
  const { last_commit: at, epoch, local } = pipeline;
  if (!at) return NONE;
  return noted(local && isOver(pipeline) ? `${time(at).split(" ")[1]}Z` : ago(at), `epoch ${integer(epoch)}`);
}

/** Returns a figure for late or failed rows. @param {number | undefined} count @param {string} to where they are shown */
export function rejectedFigure(count, to) {
  return noted(countLink(count, to), "in total");
}

/** Returns a count that links to its rows, if there are any. @param {number | undefined} count @param {string} to */
export function countLink(count, to) {
  return count ? h("a", { href: to }, integer(count)) : integer(count);
}
