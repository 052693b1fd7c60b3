// The tab "Tables": the committed rows of a table or of open windows, by key or page by page.

import { ApiError, get, reaches, url } from "../../lib/api.js";
import { fill, h, set } from "../../lib/dom.js";
import { integer, plural, valueName } from "../../lib/format.js";
import { isNumber } from "../../lib/series.js";
import { jsonView } from "../../ui/json.js";
import { button, empty, failure, field, notice, select } from "../../ui/parts.js";
import { Table } from "../../ui/table.js";
import { linkTo } from "./model.js";
import { scrapeHelp } from "./scrape.js";

/** @import { Page } from "../../lib/router.js" */
/** @import { Field, Part } from "./model.js" */
/** @typedef {{name: string, key: Field[], columns: Field[], windows: boolean, metrics?: string[]}} Description */
/** @typedef {{epoch: number, rows: Record<string, unknown>[], next?: string, truncated?: boolean}} Answer */
/** @typedef {(string | null)[]} Key */
/** @typedef {{row: Record<string, unknown>, i: number}} Line */

const PAGE_ROWS = 50;

/** @param {Page} page @returns {(signal: AbortSignal) => Part} */
export function tablesTab(page) {
  const el = h("div", { class: "stack tables" });
  /** @param {AbortSignal} signal */
  async function show(signal) {
    /** @type {{tables: Description[]}} */
    const { tables } = await get(url(["pipelines", page.params.name, "tables"]), signal);
    const table = tables.find(({ name }) => name === page.query.get("table")) ?? tables[0];
    if (!table) return fill(el, empty("No tables", "A table or an aggregate in the pipeline would be listed here."));
    const chooser = select(
      tables.map(({ name }) => name),
      table.name,
      (name) => location.assign(linkTo(page, { view: "tables", table: name })),
    );
    const choosing = el.contains(document.activeElement);
    const rows = new Reader(page, table, signal);
    const key = keyInAddress(page);
    fill(
      el,
      keyForm(table, key, field("Table", chooser), rows),
      rows.el,
      table.metrics && scrapeHelp(page.params.name, table.name, table.metrics),
    );
    if (choosing) chooser.focus();
    return key ? rows.lookUp(key) : rows.browse([page.query.get("cursor") ?? ""]);
  }
  return (signal) => {
    show(signal).catch((error) => signal.aborted || fill(el, failure(error)));
    return { el };
  };
}

/** @param {Page} page @returns {Key | null} */
function keyInAddress(page) {
  try {
    const key = JSON.parse(page.query.get("key") ?? "null");
    return Array.isArray(key) ? key : null;
  } catch {
    return null; // the address was edited by hand
  }
}

/** @param {Description} table @param {Key | null} key @param {HTMLElement} chooser @param {Reader} rows */
function keyForm(table, key, chooser, rows) {
  const parts = table.key.map((column, i) => keyPart(column, key?.[i]));
  /** @param {Event} event */
  function onsubmit(event) {
    event.preventDefault();
    rows.lookUp(
      parts.map((part) => part.value()),
      true,
    );
  }
  return h(
    "form",
    { class: "card toolbar", role: "search", onsubmit },
    chooser,
    parts.map((part) => part.el),
    parts.length > 0 && h("button", { class: "primary" }, "Query"),
    button("Browse all", () => rows.browse([""], true)),
  );
}

/** An empty box is the empty string, so null has a checkbox. @param {Field} column @param {string | null} [initial] */
function keyPart({ name, type }, initial) {
  const isNull = initial === null;
  const text = h("input", { class: "mono", value: initial, placeholder: type, disabled: isNull });
  set(text, { spellcheck: "false", autocapitalize: "off" });
  const box = h("input", { type: "checkbox", checked: isNull, "aria-label": `${name} is null` });
  set(box, { onchange: () => set(text, { disabled: box.checked }) });
  return {
    el: h("div", { class: "toolbar" }, field(name, text), h("label", { class: "check" }, box, "null")),
    value: () => (box.checked ? null : text.value),
  };
}

/**
 * Reader shows one answer at a time. A new request cancels the one before it.
 *
 * A page can ask only its own console, so for another worker's rows it goes to that worker's page. It does so by
 * itself only if follow is set, after a click: two workers that disagree must not send it back and forth.
 */
class Reader {
  #page;
  #table;
  #signal;
  #request = new AbortController();
  /** @type {string[]} the cursors of the pages up to the one on screen; none for a key */
  #cursors = [];
  /** @type {string | undefined} */
  #nextCursor;
  #summary = h("span", { class: "muted", role: "status" });
  #previous = button("Previous", () => this.#cursors.length > 1 && this.browse(this.#cursors.slice(0, -1)));
  #next = button("Next", () => this.#nextCursor && this.browse([...this.#cursors, this.#nextCursor], true));
  #pager = h("div", { class: "toolbar", hidden: true }, this.#previous, this.#next);
  #body = h("div", { class: "stack feed" });
  el = h("div", { class: "stack" }, h("div", { class: "toolbar summary" }, this.#summary, this.#pager), this.#body);

  /** @param {Page} page @param {Description} table @param {AbortSignal} signal */
  constructor(page, table, signal) {
    this.#page = page;
    this.#table = table;
    this.#signal = signal;
  }

  /** @param {Key} values */
  lookUp(values, follow = false) {
    const key = JSON.stringify(values);
    this.#page.setQuery({ table: this.#table.name, key, cursor: null });
    return this.#show([], follow, (signal) => this.#get({ key }, signal));
  }

  /**
   * Shows the page at the last cursor. A page of the API can be short, so it may take several. It ends where another
   * worker's rows begin.
   * @param {string[]} cursors
   */
  browse(cursors, follow = false) {
    this.#page.setQuery({ key: null, cursor: cursors[0] });
    return this.#show(cursors, follow, async (signal) => {
      /** @type {Answer} */
      let all = { epoch: 0, rows: [], next: cursors.at(-1) };
      do {
        const query = { cursor: all.next, limit: PAGE_ROWS - all.rows.length };
        const more = await this.#get(query, signal).catch((error) => {
          if (error instanceof Elsewhere && all.rows.length) return null;
          throw error;
        });
        if (!more) break;
        all = { ...more, rows: [...all.rows, ...more.rows], truncated: all.truncated || more.truncated };
      } while (all.next && all.rows.length < PAGE_ROWS);
      return all;
    });
  }

  /** @param {import("../../lib/address.js").Query} query @param {AbortSignal} signal @returns {Promise<Answer>} */
  async #get(query, signal) {
    const table = this.#table.name;
    try {
      return await get(url(["pipelines", this.#page.params.name, "tables", table], query), signal);
    } catch (error) {
      if (!(error instanceof ApiError && error.worker?.console)) throw error;
      const there = linkTo(this.#page, { view: "tables", table, key: query.key, cursor: query.cursor });
      throw new Elsewhere(error.worker.name, error.worker.console, there);
    }
  }

  /** @param {string[]} cursors @param {boolean} follow @param {(signal: AbortSignal) => Promise<Answer>} read */
  async #show(cursors, follow, read) {
    this.#request.abort();
    this.#request = new AbortController();
    const signal = AbortSignal.any([this.#signal, this.#request.signal]);
    fill(this.#summary, "Reading…");
    try {
      const { rows, epoch, next, truncated } = await read(signal);
      this.#turnTo(cursors, next);
      const amount = plural(rows.length, "row") + (this.#table.windows ? " of open windows" : "");
      fill(this.#summary, this.#pager.hidden ? "" : `Page ${cursors.length}: `, `${amount} at epoch ${integer(epoch)}`);
      const caveat = truncated && notice("info", "A key has more rows than an answer holds. Sinks get them all.");
      fill(this.#body, caveat, rowsTable(this.#table, rows));
    } catch (error) {
      const alive = error instanceof Elsewhere && (await reaches(error.origin));
      if (signal.aborted) return;
      this.#turnTo([]);
      fill(this.#summary);
      fill(this.#body, error instanceof Elsewhere ? error.notice(alive) : failure(error));
      if (error instanceof Elsewhere && alive && follow) location.assign(error.href);
    }
  }

  /** @param {string[]} cursors @param {string} [next] */
  #turnTo(cursors, next) {
    this.#cursors = cursors;
    this.#nextCursor = next;
    this.#pager.hidden = cursors.length < 2 && !next;
    set(this.#previous, { "aria-disabled": cursors.length < 2 });
    set(this.#next, { "aria-disabled": !next });
  }
}

/** Elsewhere means that another worker has the rows. */
class Elsewhere extends Error {
  /** @param {string} worker @param {string} origin of its console @param {string} fragment */
  constructor(worker, origin, fragment) {
    super(`Worker ${worker} has these rows. `);
    this.origin = origin;
    this.href = `${origin}/${fragment}`;
  }

  /** @param {boolean} alive its console answers. The log lists a dead worker until its session expires. */
  notice(alive) {
    const advice = "If it has died, another worker takes over when its session expires; then query again.";
    const address = h("a", { href: this.href }, this.origin);
    if (!alive) return notice("warn", this.message, "Its console does not answer at ", address, ". ", advice);
    return notice("info", this.message, h("a", { href: this.href }, `Read them at ${this.origin}`));
  }
}

/** @param {Description} description @param {Answer["rows"]} rows */
function rowsTable({ name, columns }, rows) {
  /** @type {Table<Line>} */
  const table = new Table({
    label: `Rows of ${name}`,
    key: ({ i }) => i,
    columns: [...columns.map(rowColumn), { title: "", cell: () => null }],
    detail: ({ row }) => jsonView(row),
    empty: "No rows",
  });
  table.update(rows.map((row, i) => ({ row, i })));
  return table.el;
}

/** @param {Field} column @returns {import("../../ui/table.js").Column<Line>} */
function rowColumn(column) {
  return { title: column.name, text: ({ row }) => valueName(row[column.name]), numeric: isNumber(column), mono: true };
}
