// The first page: what is broken, since when, and what to do.

import { connection, get, poll, url } from "../lib/api.js";
import { fill, h, patch, setText } from "../lib/dom.js";
import { duration, plural, time } from "../lib/format.js";
import { href } from "../lib/router.js";
import { codeBlock } from "../ui/json.js";
import { badge, button, header, icon, notice, section } from "../ui/parts.js";
import { askResume } from "./pipeline/control.js";
import { lossText, moment, withCode } from "./pipeline/status.js";

/** @import { Page } from "../lib/router.js" */
/** @import { Tone } from "../ui/parts.js" */

/**
 * @typedef {object} Problem
 * @property {string} kind
 * @property {"critical" | "warning"} severity
 * @property {string} title
 * @property {string} [cause]
 * @property {string} advice
 * @property {string} link
 * @property {string} since
 * @property {boolean} [since_noticed]
 * @property {string[]} [pipelines]
 * @property {SuspendedTable[]} [tables]
 */

/** @typedef {{node: string, table: string, reason: string, fix?: string}} SuspendedTable */

/**
 * @typedef {object} Health
 * @property {string} checked
 * @property {Problem[]} problems
 * @property {{name: string, by?: string, reason?: string, since?: string}[]} paused
 * @property {(import("./pipeline/model.js").Loss & {pipeline: string})[]} losses
 * @property {string[]} unchecked
 * @property {Record<string, number>} nodes
 * @property {Record<string, number>} pipelines
 */

const EVERY_MS = 2000;

/** @type {Health | undefined} what homePage has found, so that healthPage need not wait for it again */
let handedOver;

/**
 * Shows the health, except in the console of one healthy pipeline, which opens with its graph.
 * @param {Page} page
 */
export async function homePage({ root, signal }) {
  fill(root, h("p", { class: "muted" }, "Checking…"));
  /** @type {Health} */
  const health = await get(url(["health"]), signal);
  /** @type {{pipelines: {name: string, local: boolean}[]}} in an outage the list is slow, and not needed */
  const { pipelines } = health.problems.length ? { pipelines: [] } : await get(url(["pipelines"]), signal);
  const own = pipelines.filter((pipeline) => pipeline.local);
  if (health.problems.length) handedOver = health;
  location.replace(href(own.length === 1 ? ["pipelines", own[0].name] : ["health"]));
}

/** @param {Page} page */
export function healthPage({ root, signal }) {
  const verdict = h("div", { role: "status" }, h("p", { class: "muted" }, "Checking…"));
  const checked = h("span", { class: "muted" });
  const [problems, paused, losses, unchecked] = [h("div", { class: "stack" }), h("div"), h("div"), h("div")];
  /** @type {Health | undefined} */
  let last;

  /** @param {Health} health */
  function show(health) {
    last = health;
    setText(checked, `Checked at ${time(health.checked).slice(-8)} UTC`);
    patch(verdict, judge(health));
    patch(
      problems,
      health.problems.map((problem) => problemCard(problem, health.checked)),
    );
    patch(paused, health.paused.length > 0 && section("Paused", ...health.paused.map(pausedCard)));
    patch(losses, health.losses.length > 0 && section("Small or past losses", ...health.losses.map(lossCard)));
    patch(
      unchecked,
      health.unchecked.length > 0 &&
        section("Not checked", notice("warn", withCode(health.unchecked.map(sentence).join("\n")))),
    );
  }

  /** Withdraws the verdict, so that an old "nothing is broken" never stands. @param {unknown} [error] */
  function doubt(error) {
    const why = error instanceof Error ? sentence(error.message) : "This console has not answered.";
    const old = last && ` Anything below is as of ${time(last.checked)} UTC.`;
    fill(verdict, verdictCard("warn", "The status is unknown", why, old));
  }

  fill(root, header({ title: "Health", actions: checked }), verdict, problems, paused, losses, unchecked);
  connection.addEventListener("unreachable", doubt, { signal });
  if (handedOver) show(handedOver);
  handedOver = undefined;
  poll(url(["health"]), signal, show, { everyMs: EVERY_MS, onError: doubt });
}

/** @param {Health} health */
function judge({ problems, unchecked, nodes, pipelines }) {
  const counts = [tally("Nodes", nodes, "cluster"), tally("Pipelines", pipelines, "pipelines")];
  if (problems.length)
    return verdictCard(
      problems[0].severity === "critical" ? "bad" : "warn",
      plural(problems.length, "problem"),
      ...counts,
    );
  if (unchecked.length) return verdictCard("info", "Nothing is broken, as far as could be checked", ...counts);
  return verdictCard("ok", "Nothing is broken", ...counts);
}

/** @param {Tone} tone @param {string} title @param {import("../lib/dom.js").Child[]} details */
function verdictCard(tone, title, ...details) {
  return h("div", { class: `notice verdict ${tone}` }, icon(tone), h("div", null, h("h2", null, title), ...details));
}

/** Returns "Nodes: 2 up, 1 down". @param {string} label @param {Record<string, number>} states @param {string} path */
function tally(label, states, path) {
  const counts = Object.entries(states).map(([state, n]) => `${n} ${state}`);
  return counts.length > 0 && h("p", null, h("a", { href: href([path]) }, label), `: ${counts.join(", ")}`);
}

/** @param {Problem} problem @param {string} now the server's time */
function problemCard(problem, now) {
  const { kind, severity, title, cause, advice, link, since, since_noticed: noticed, pipelines = [] } = problem;
  // In whole minutes, so that the card holds still.
  const minutes = Math.floor((Date.parse(now) - Date.parse(since)) / 60_000);
  const age = ` (${minutes > 0 ? duration(60 * minutes) : "less than a minute"} ago)`;
  const tone = severity === "critical" ? "bad" : "warn";
  const names = pipelines.map((name) => h("a", { href: href(["pipelines", name]) }, name));
  /** @param {string} term @param {import("../lib/dom.js").Child[]} content */
  const row = (term, ...content) => [h("dt", null, term), h("dd", null, ...content)];
  const tables = problem.tables?.flatMap(({ node, table, reason, fix }) => [
    h("dt", { class: "subject" }, "Table"),
    h("dd", { class: "subject" }, h("strong", null, table), h("span", { class: "muted" }, ` in ${node}`)),
    ...row("Cause", withCode(reason)),
    ...row("What to do", fix ? remedy(fix) : withCode(advice)),
  ]);
  return h(
    "article",
    { class: `card problem ${tone}` },
    h("div", { class: "toolbar" }, badge(severity, tone), h("h3", null, h("a", { href: link }, withCode(title)))),
    h(
      "dl",
      { class: "facts" },
      row(noticed ? "First seen" : kind === "pipeline_lost" ? "Last seen" : "Since", moment(since), age),
      names.length > 1 && row("Pipelines", h("span", { class: "links" }, names)),
      tables ?? (cause && row("Cause", h("span", { class: "cause" }, withCode(cause)))),
      !tables && row("What to do", withCode(advice)),
    ),
    tables && h("p", { class: "muted" }, withCode(advice)),
  );
}

/** Sets apart the statement or command with which a remedy ends. @param {string} fix */
function remedy(fix) {
  const at = fix.search(/(?<=^|: )(?:[A-Z]{3,}|millrace) /);
  return at < 0 ? withCode(fix) : [...withCode(fix.slice(0, at)), codeBlock(fix.slice(at))];
}

/** @param {Health["paused"][0]} paused */
function pausedCard({ name, by, reason, since }) {
  return h(
    "div",
    { class: "card toolbar paused" },
    badge("paused", "info", "paused"),
    h("a", { href: href(["pipelines", name]) }, name),
    h("p", null, by && `by ${by} `, since && ["since ", moment(since)], reason && `: ${reason}`),
    button(["Resume", h("span", { class: "spoken" }, ` ${name}`), "…"], () =>
      askResume(name, { by, reason, at: since }),
    ),
  );
}

/** @param {Health["losses"][0]} loss */
function lossCard(loss) {
  const link = h("a", { href: href(["pipelines", loss.pipeline]) }, loss.pipeline);
  return h("div", { class: "card toolbar loss" }, link, h("p", null, lossText(loss)));
}

/** @param {string} text */
function sentence(text) {
  return `${text[0].toUpperCase()}${text.slice(1).replace(/\.$/, "")}.`;
}
