import { ApiError, get, url } from "../../lib/api.js";
import { fill, h, set } from "../../lib/dom.js";
import { ask } from "../../lib/query.js";
import { href } from "../../lib/router.js";
import { field, tabs } from "../../ui/parts.js";
import { Completion } from "./completion.js";
import { queryFailure } from "./parts.js";

/** @import { Parameters } from "../../lib/query.js" */

/** The parameters in the order in which they apply, each with its label and what an empty field says. */
const COMMON = [
  ["source", "Source", "TOPIC or PIPELINE:SINK"],
  ["from", "From", "e.g. -1h"],
  ["to", "To", "e.g. 2026-03-02"],
  ["where", "Where", "e.g. status >= 500"],
  ["by", "By", "e.g. city"],
  ["window", "Window", "e.g. 5m"],
  ["compute", "Compute", "e.g. revenue: sum(total), orders: count()"],
  ["order", "Order", "e.g. count desc"],
  ["limit", "Limit", ""],
];
const RARE = [
  ["match", "Match", 'e.g. {"city": "Lima"}'],
  ["having", "Having", "e.g. count > 10"],
  ["select", "Select", "e.g. city, net: total - tax"],
  ["schema", "Schema", "e.g. price: float64"],
  ["time", "Time column", ""],
  ["zone", "Zone", "e.g. Asia/Tokyo"],
  ["skew", "Skew", "e.g. 10m"],
  ["input-format", "Input format", "csv, json or lines"],
  ["input-option", "Input option", "e.g. decimal=,"],
  ["header", "Header", "true or false"],
  ["delimiter", "Delimiter", "e.g. ;"],
];
const SWITCHES = [
  ["skip-errors", "Skip rows that fail"],
  ["records", "Read a table's history"],
];
/** The parameters whose place SQL takes. */
const CLAUSES = ["source", "where", "by", "window", "compute", "order", "having", "select"];
const EXAMPLE = "e.g. SELECT city, count(*) FROM orders GROUP BY city ORDER BY 2 DESC";
const SQL_HINT =
  "A name is a topic, and 'PIPELINE:SINK' a pipeline's results. Ctrl+Space offers names, Tab takes one, and Ctrl+Enter runs the query.";
const CODE = { class: "mono", spellcheck: "false", autocapitalize: "off" };

/** Has the server's messages use these labels, which formLabels in package ask repeats. */
export const IN_FORM = { wording: "form" };

/** QueryForm has a field for each parameter of a query, and lists the source's columns. */
export class QueryForm {
  #topics = h("datalist", { id: "topics" });
  #columns = h("p", { class: "source-columns mono" });
  #sql = h("textarea", { name: "sql", "aria-label": "SQL", placeholder: EXAMPLE, required: true, ...CODE });
  /** The last query of each tab, so that a look at the other loses nothing. @type {Record<string, Parameters>} */
  #last = {};
  tabs = h("div");
  #more;
  #inputs;
  #completion;

  /** @param {(query: Parameters) => void} onRun @param {AbortSignal} signal */
  constructor(onRun, signal) {
    this.#completion = new Completion(this.#sql, (source) => columnsOf({ source }, signal));
    const switches = SWITCHES.map(([name, label]) =>
      h("label", { class: "check" }, h("input", { type: "checkbox", name, value: "true" }), label),
    );
    const rare = h("div", { class: "parameters" }, RARE.map(textField), switches);
    this.#more = h("details", { class: "more" }, h("summary", null, "More parameters"), rare);
    const sql = h("div", { "data-name": "sql" }, field("SQL", this.#sql, SQL_HINT), this.#completion.el);
    const run = h("button", { class: "primary" }, "Run");
    const common = h("div", { class: "parameters" }, sql, COMMON.map(textField), run);
    this.el = h("form", { class: "card stack", role: "search" }, common, this.#columns, this.#more, this.#topics);
    this.#inputs = [...this.el.querySelectorAll("input")];
    set(this.#inputs[0], { list: "topics", required: true });
    this.#sql.addEventListener("keydown", (event) => {
      if (event.key === "Enter" && (event.ctrlKey || event.metaKey)) this.el.requestSubmit();
    });
    this.el.addEventListener("submit", (event) => {
      event.preventDefault();
      onRun(Object.fromEntries([...new FormData(this.el)].map(([name, value]) => [name, String(value).trim()])));
    });
  }

  /** @param {Parameters} query @param {boolean} inSQL */
  show(query, inSQL) {
    this.#showTabs(query, inSQL);
    this.#sql.value = query.sql ?? "";
    this.#completion.close();
    enable(this.#sql, inSQL);
    for (const input of this.#inputs) {
      enable(input, !(inSQL && CLAUSES.includes(input.name)));
      const value = query[input.name] ?? "";
      if (input.type === "checkbox") input.checked = /^(1|t|true)$/i.test(value);
      else input.value = value.replace(/\r?\n/g, " ");
      if (value && this.#more.contains(input)) this.#more.open = true;
    }
    this.blame(undefined);
  }

  /** @param {Parameters} query @param {boolean} inSQL */
  #showTabs(query, inSQL) {
    if (query.sql || !inSQL) this.#last[inSQL ? "sql" : "fields"] = query;
    const first = query.source ? firstRows(query.source) : { view: "sql" };
    const links = tabs("Kind of query", [
      ["Fields", href(["explore"], this.#last.fields), !inSQL],
      ["SQL", href(["explore"], this.#last.sql ?? first), inSQL],
    ]);
    fill(this.tabs, links);
  }

  /** Marks the field of a parameter as wrong. @param {string | undefined} name */
  blame(name) {
    for (const input of [this.#sql, ...this.#inputs]) set(input, { "aria-invalid": input.name === name || null });
  }

  /** @param {import("../pipeline/model.js").Field[]} columns */
  showColumns(columns) {
    fill(
      this.#columns,
      columns.map(({ name, type }) =>
        h("span", null, name, " ", h("span", { class: "muted" }, type.replace("|null", ""))),
      ),
    );
  }

  /** Suggests the sources that the visitor can read, and returns their names. @param {AbortSignal} signal */
  async suggestSources(signal) {
    // A query would report why the log does not answer.
    this.#completion.vocabulary = await get(url(["query", "names"]), signal).catch(() => this.#completion.vocabulary);
    const names = this.#completion.vocabulary.sources;
    fill(
      this.#topics,
      names.map((value) => h("option", { value })),
    );
    return names;
  }
}

/** Returns a source's columns, or none: they are only an aid. @param {Parameters} query @param {AbortSignal} signal */
export async function columnsOf(query, signal) {
  return (await ask({ ...query, limit: "0" }, signal).catch(() => null))?.columns ?? [];
}

/** Is queryFailure with the label of the field at fault. @param {unknown} error */
export function formFailure(error) {
  if (!(error instanceof ApiError)) return queryFailure(error);
  const [name, label] = [...COMMON, ...RARE, ...SWITCHES].find(([name]) => name === error.parameter) ?? [];
  return queryFailure(
    name ? new ApiError(error.status, error.message.replace(RegExp(`^${name}:`), `${label}:`)) : error,
  );
}

/** Returns a query in SQL to begin with. @param {string} source */
export function firstRows(source) {
  return { sql: `SELECT *\nFROM '${source}'\nLIMIT 100` };
}

/** Shows a field, or hides it and keeps it out of the query. @param {HTMLElement} input @param {boolean} on */
function enable(input, on) {
  input.toggleAttribute("disabled", !on);
  input.closest("[data-name]")?.toggleAttribute("hidden", !on);
}

/** @param {string[]} parameter */
function textField([name, label, placeholder]) {
  const input = h("input", { name, placeholder, ...CODE });
  return set(field(label, input), { "data-name": name });
}
