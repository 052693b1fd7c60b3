import { get, url } from "../../lib/api.js";
import { fill, h, set } from "../../lib/dom.js";
import { field } from "../../ui/parts.js";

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
  ["having", "Having", "e.g. count > 10"],
  ["select", "Select", "e.g. city, net: total - tax"],
  ["schema", "Schema", "e.g. price: float64"],
  ["time", "Time column", ""],
  ["zone", "Zone", "e.g. Asia/Tokyo"],
  ["skew", "Skew", "e.g. 10m"],
];
const SWITCHES = [
  ["skip-errors", "Skip rows that fail"],
  ["records", "Read a table's history"],
];

/** QueryForm has a field for each parameter of a query, and lists the source's columns. */
export class QueryForm {
  #topics = h("datalist", { id: "topics" });
  #columns = h("p", { class: "source-columns mono" });
  #more;
  #inputs;

  /** @param {(query: Parameters) => void} onRun */
  constructor(onRun) {
    const switches = SWITCHES.map(([name, label]) =>
      h("label", { class: "check" }, h("input", { type: "checkbox", name, value: "true" }), label),
    );
    const rare = h("div", { class: "parameters" }, RARE.map(textField), switches);
    this.#more = h("details", { class: "more" }, h("summary", null, "More parameters"), rare);
    const common = h("div", { class: "parameters" }, COMMON.map(textField), h("button", { class: "primary" }, "Run"));
    this.el = h("form", { class: "card stack", role: "search" }, common, this.#columns, this.#more, this.#topics);
    this.#inputs = [...this.el.querySelectorAll("input")];
    set(this.#inputs[0], { list: "topics", required: true });
    this.el.addEventListener("submit", (event) => {
      event.preventDefault();
      onRun(Object.fromEntries([...new FormData(this.el)].map(([name, value]) => [name, String(value).trim()])));
    });
  }

  /** @param {Parameters} query */
  show(query) {
    for (const input of this.#inputs) {
      const value = query[input.name] ?? "";
      if (input.type === "checkbox") input.checked = /^(1|t|true)$/i.test(value);
      else input.value = value.replace(/\r?\n/g, " ");
      if (value && this.#more.contains(input)) this.#more.open = true;
    }
    this.blame(undefined);
  }

  /** Marks the field of a parameter as wrong. @param {string | undefined} name */
  blame(name) {
    for (const input of this.#inputs) set(input, { "aria-invalid": input.name === name || null });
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

  /** Suggests the topics as sources, and returns their names. @param {AbortSignal} signal */
  async suggestTopics(signal) {
    /** @type {{topics: {name: string, internal: boolean}[]}} a query would report why the log does not answer */
    const { topics } = await get(url(["topics"]), signal).catch(() => ({ topics: [] }));
    const names = topics.filter((topic) => !topic.internal).map((topic) => topic.name);
    fill(
      this.#topics,
      names.map((value) => h("option", { value })),
    );
    return names;
  }
}

/** @param {string[]} parameter */
function textField([name, label, placeholder]) {
  const input = h("input", { name, placeholder, class: "mono", spellcheck: "false", autocapitalize: "off" });
  return set(field(label, input), { "data-name": name });
}
