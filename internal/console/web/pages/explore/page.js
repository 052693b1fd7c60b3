// The page "Explore". The address holds the whole query, so a link and the Back button run it again.

import { ApiError, server } from "../../lib/api.js";
import { fill, h } from "../../lib/dom.js";
import { integer, plural } from "../../lib/format.js";
import { ask, parametersOf } from "../../lib/query.js";
import { href } from "../../lib/router.js";
import { isTime } from "../../lib/series.js";
import { jsonView } from "../../ui/json.js";
import { button, empty, header, notice } from "../../ui/parts.js";
import { AXIS_PARAMETERS, Plot } from "../../ui/plot.js";
import { Table } from "../../ui/table.js";
import { fieldColumn } from "../pipeline/feed.js";
import { actions } from "./actions.js";
import { columnsOf, firstRows, formFailure, IN_FORM, QueryForm } from "./form.js";
import { figureLabels, realRange } from "./labels.js";
import { exploreLink, noteList, queriesOff } from "./parts.js";

/** @import { Answer, Parameters } from "../../lib/query.js" */
/** @import { Page } from "../../lib/router.js" */

/** A query without a limit shows this many rows, so that opening a large topic reads only its beginning. */
const SHOWN_ROWS = 5000;
const SUGGESTED_TOPICS = 12;

/** @param {Page} page */
export function explorePage(page) {
  const head = header({ title: "Explore" });
  if (!server.queries) return fill(page.root, head, queriesOff());
  const body = h("div", { class: "stack results" });
  const status = h("p", { class: "spoken", role: "status" });
  const form = new QueryForm((query) => {
    const before = location.hash;
    location.hash = href(["explore"], query);
    if (location.hash === before) follow();
  }, page.signal);
  const topics = form.suggestSources(page.signal);
  let request = new AbortController();
  let described = "";

  function follow() {
    request.abort();
    request = new AbortController();
    const signal = AbortSignal.any([page.signal, request.signal]);
    const { last, ...query } = parametersOf(page.query);
    if (last && last !== "all") query.from ??= `-${last}`; // as on a dashboard
    page.setQuery({ ...query, last: null });
    const inSQL = Boolean(query.sql) || query.view === "sql";
    for (const name of ["view", ...Object.values(AXIS_PARAMETERS)]) delete query[name];
    form.show(query, inSQL);
    if (query.source !== described) describe("", []);
    if (query.source || query.sql) run(query, signal);
    else topics.then((names) => signal.aborted || fill(body, invitation(names, inSQL)));
  }

  /** @param {Parameters} query @param {AbortSignal} signal */
  async function run(query, signal) {
    fill(status);
    fill(body, h("div", { class: "card" }, empty("Running…", button("Cancel", cancel))));
    try {
      const answer = await ask({ limit: String(SHOWN_ROWS + 1), ...query, ...IN_FORM }, signal);
      const cut = !query.limit && answer.rows.splice(SHOWN_ROWS).length > 0;
      fill(body, cut && cutNotice(), answerView(page, query, answer, signal));
      fill(status, plural(answer.rows.length, "row"));
    } catch (error) {
      if (signal.aborted) return;
      fill(body, formFailure(error));
      if (!(error instanceof ApiError && error.status === 400)) return;
      form.blame(error.parameter);
    }
    const { source, schema } = query;
    if (!source || (source === described && !schema)) return;
    const columns = await columnsOf({ source, schema }, signal);
    if (columns.length) describe(schema ? "" : source, columns);
  }

  /** @param {string} source @param {Answer["columns"]} columns */
  function describe(source, columns) {
    described = source;
    form.showColumns(columns);
  }

  function cancel() {
    request.abort();
    fill(body, notice("info", "The query was cancelled."));
  }

  fill(page.root, head, form.tabs, form.el, body, status);
  page.onQuery = follow;
  return follow();
}

/** @param {string[]} topics @param {boolean} inSQL */
function invitation(topics, inSQL) {
  const links = topics
    .slice(0, SUGGESTED_TOPICS)
    .flatMap((source, i) => [i ? ", " : " Try ", exploreLink(inSQL ? firstRows(source) : { source }, source)]);
  return h(
    "div",
    { class: "card" },
    empty("Ask a question", "Filter, group and chart a topic or a pipeline's results.", links),
  );
}

function cutNotice() {
  const advice = "Narrow the query, set a limit, or download all rows.";
  return notice("info", h("b", null, `Only the first ${integer(SHOWN_ROWS)} rows are shown. `), advice);
}

/** @param {Page} page @param {Parameters} query @param {Answer} answer @param {AbortSignal} signal */
function answerView(page, query, answer, signal) {
  const { columns, rows, key, counts } = answer;
  const axes = h("div", { class: "toolbar" });
  const plot = new Plot(page, axes);
  // A chart of ungrouped events would be a scribble.
  const overTime = columns.find(
    (field) => isTime(field) && (key.includes(field.name) || field.name === "window_start"),
  );
  const time = query.window ? "window_start" : query.sql ? overTime?.name : answer.time;
  if (overTime || key.length || (query.source?.includes(":") && answer.time))
    plot.update(answer, { bars: !overTime && key.length > 0, time, step: query.window, range: answer.range });
  const table = new Table({
    label: "Answer",
    columns: [...columns.map(fieldColumn), { title: "", cell: () => null }],
    key: (row) => row.seq,
    detail: (row) => jsonView(Object.fromEntries(columns.map(({ name }, i) => [name, row.values[i]]))),
    empty: "No rows",
  });
  table.update(rows);
  const skipped = counts.skipped > 0 && `, ${integer(counts.skipped)} skipped`;
  const summary = h(
    "p",
    null,
    h("b", null, plural(rows.length, "row")),
    h("span", { class: "muted" }, ` from ${integer(counts.read)} read`, skipped, ` · ${realRange(query, answer)}`),
    figureLabels(answer).flatMap((label) => [" ", label]),
  );
  const problem = h("div");
  return [
    h("div", { class: "toolbar answer-head" }, summary, actions({ query, answer, plot, problem, signal })),
    problem,
    h("div", null, noteList(answer.notes)),
    axes,
    plot.el,
    h("div", { class: "feed" }, table.el),
  ];
}
