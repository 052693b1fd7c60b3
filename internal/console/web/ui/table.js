import { fill, h, inUse, isSelected, patch, set, setText } from "../lib/dom.js";
import { clip, compare, integer, NONE, plain } from "../lib/format.js";
import { isNumeric } from "../lib/json.js";
import { empty, iconButton } from "./parts.js";

/** @import { Child } from "../lib/dom.js" */

const PAGE_ROWS = 100;
const MAX_CELL_CHARACTERS = 300;

/**
 * @template [T=any]
 * @typedef {object} Column
 * @property {string} title "" for a column of buttons
 * @property {(row: T) => unknown} [value] what is sorted and filtered, and shown by default
 * @property {(row: T) => string} [text]
 * @property {(row: T) => string} [link]
 * @property {(row: T) => Child} [cell] replaces text and link
 * @property {boolean} [numeric]
 * @property {boolean} [mono]
 * @property {boolean} [grow] takes the spare width, and is cut if there is none
 * @property {boolean} [optional] hidden on a narrow screen
 */

/**
 * @template T
 * @typedef {object} TableOptions
 * @property {string} label
 * @property {Column<T>[]} columns
 * @property {(row: T) => unknown} key unique as a string
 * @property {string | Node} [empty]
 * @property {boolean} [filter]
 * @property {import("../lib/router.js").Page} [page] keeps filter, order and page number in its address
 * @property {string} [sort] a column's title, after "-" if descending; by default rows stay as given
 * @property {(row: T) => Child} [detail] what opens below a row
 * @property {Child} [tools] shown beside the filter
 * @property {boolean} [stacked] on a narrow screen a row wraps, and its cells carry their titles
 */

/**
 * @template T
 * @typedef {{row: T, el: HTMLElement, cells: HTMLElement[], detail?: HTMLElement}} Line a row on screen
 */

/**
 * Table sorts, filters and pages rows that change while someone reads them.
 *
 * Drawing it again on each update would drop the focus and the selection, and take long for thousands of rows. So:
 *  1. Only one page of rows has elements.
 *  2. A row keeps its element while its key is on the page, and only changed cells are written.
 *  3. A row that holds the focus or the selection is not moved; the others move around it.
 * @template [T=any]
 */
export class Table {
  #options;
  #view;
  #heads;
  #scroller;
  /** @type {T[]} */
  #rows = [];
  /** @type {Map<string, Line<T>>} */
  #lines = new Map();
  #body = h("tbody");
  #blank = h("div", null, h("p", { class: "empty" }, "Loading…"));
  #range = h("span", { class: "muted" });
  #previous = iconButton("previous", "Previous page", () => this.#turn(-1));
  #next = iconButton("next", "Next page", () => this.#turn(1));
  #pager = h("div", { class: "toolbar end pager", hidden: true }, this.#range, this.#previous, this.#next);

  /** @param {TableOptions<T>} options */
  constructor(options) {
    const { label, columns, detail, filter, tools } = options;
    const query = options.page?.query;
    this.#options = options;
    this.#view = {
      q: query?.get("q") ?? "",
      sort: query?.get("sort") ?? options.sort ?? "",
      page: Math.floor(Number(query?.get("page"))) || 1,
    };
    this.#heads = columns.map((column) => this.#head(column));
    const head = h("thead", null, h("tr", null, detail && h("td", { class: "opener" }), this.#heads));
    const table = h("table", { "aria-label": label }, head, this.#body);
    this.#scroller = h("div", { class: "scroller", tabindex: 0, hidden: true }, table);
    this.el = h(
      "div",
      { class: options.stacked ? "table stacked" : "table" },
      (filter || tools) && h("div", { class: "toolbar" }, filter && this.#filterBox(), tools),
      h("div", { class: "frame" }, this.#scroller, this.#blank, this.#pager),
    );
  }

  /** @param {T[]} rows */
  update(rows) {
    this.#rows = rows;
    this.#draw();
  }

  /** Whether the reader is at particular rows, which a stream of new ones would push away. */
  get beingRead() {
    const moved = this.#scroller.scrollTop > 0 || this.#view.page > 1;
    return moved || isSelected(this.#body) || this.#body.querySelector(".detail, :focus-visible") !== null;
  }

  #filterBox() {
    const label = `Filter ${this.#options.label.replace(/^[A-Z](?![A-Z])/, (first) => first.toLowerCase())}`;
    const box = h("input", { type: "search", placeholder: label, "aria-label": label, value: this.#view.q });
    return set(box, { "aria-keyshortcuts": "/", oninput: () => this.#change({ q: box.value, page: 1 }) });
  }

  /** @param {Column<T>} column */
  #head(column) {
    const { title, numeric, value } = column;
    if (!title) return h("td", { class: classOf(column) });
    const orders = numeric ? [`-${title}`, title] : [title, `-${title}`];
    if (!this.#options.sort) orders.push("");
    const onclick = () =>
      this.#change({ sort: orders[(orders.indexOf(this.#view.sort) + 1) % orders.length], page: 1 });
    return h(
      "th",
      { scope: "col", class: classOf(column) },
      value ? h("button", { type: "button", onclick }, title) : title,
    );
  }

  /** @param {number} by */
  #turn(by) {
    this.#change({ page: this.#view.page + by });
    this.#scroller.scrollTop = 0;
    if (this.el.getBoundingClientRect().top < 0) this.el.scrollIntoView();
  }

  /** @param {{q?: string, sort?: string, page?: number}} change */
  #change(change) {
    Object.assign(this.#view, change);
    this.#draw();
    const { q, sort, page } = this.#view;
    this.#options.page?.setQuery({ q, sort: sort === this.#options.sort ? null : sort, page: page > 1 ? page : null });
  }

  #draw() {
    const rows = this.#sorted(this.#matching());
    const pages = Math.ceil(rows.length / PAGE_ROWS);
    this.#view.page = Math.max(1, Math.min(this.#view.page, pages));
    const first = (this.#view.page - 1) * PAGE_ROWS;
    this.#drawLines(rows.slice(first, first + PAGE_ROWS));
    this.#scroller.hidden = pages === 0;
    this.#drawBlank(pages === 0);
    this.#pager.hidden = pages < 2;
    setText(this.#range, `${integer(first + 1)}–${integer(first + this.#lines.size)} of ${integer(rows.length)}`);
    set(this.#previous, { "aria-disabled": first === 0 });
    set(this.#next, { "aria-disabled": this.#view.page === pages });
    for (const [i, column] of this.#options.columns.entries())
      set(this.#heads[i], { "aria-sort": this.#order(column) });
  }

  /** @param {boolean} shown */
  #drawBlank(shown) {
    const blank = this.#rows.length ? `Nothing matches “${this.#view.q}”` : (this.#options.empty ?? "Nothing here yet");
    if (!shown) fill(this.#blank);
    else if (typeof blank === "string") patch(this.#blank, empty(blank));
    else if (this.#blank.firstChild !== blank) fill(this.#blank, blank);
  }

  #matching() {
    const words = this.#view.q.toLowerCase().match(/\S+/g);
    if (!words) return this.#rows;
    return this.#rows.filter((row) => {
      const texts = this.#options.columns.flatMap((column) => [plain(column.value?.(row) ?? ""), column.text?.(row)]);
      const text = texts.join(" ").toLowerCase();
      return words.every((word) => text.includes(word));
    });
  }

  /** @param {T[]} rows */
  #sorted(rows) {
    const column = this.#options.columns.find((c) => this.#order(c));
    if (!column) return rows;
    const sign = this.#order(column) === "ascending" ? 1 : -1;
    return rows.toSorted((a, b) => sign * compare(column.value?.(a), column.value?.(b)));
  }

  /** @param {Column<T>} column */
  #order({ title }) {
    if (title && this.#view.sort === title) return "ascending";
    return this.#view.sort === `-${title}` ? "descending" : null;
  }

  /** @param {T[]} rows */
  #drawLines(rows) {
    const before = this.#lines;
    this.#lines = new Map();
    for (const row of rows) {
      const key = String(this.#options.key(row));
      const line = before.get(key) ?? this.#line(row);
      line.row = row;
      for (const [i, column] of this.#options.columns.entries()) drawCell(line.cells[i], column, row);
      this.#lines.set(key, line);
    }
    arrange(
      this.#body,
      [...this.#lines.values()].flatMap(({ el, detail }) => (detail ? [el, detail] : [el])),
    );
  }

  /** @param {T} row */
  #line(row) {
    const { columns, detail } = this.#options;
    const cells = columns.map((column) => h("td", { class: classOf(column), "data-title": column.title }));
    const line = { row, cells, el: h("tr", null, cells) };
    if (detail) addOpener(line, detail);
    return line;
  }
}

/** @template T @param {Line<T>} line @param {(row: T) => Child} detail */
function addOpener(line, detail) {
  const opener = set(iconButton("next", "Details", toggle), { "aria-expanded": false });
  function toggle() {
    line.detail?.remove();
    line.detail = line.detail ? undefined : h("tr", { class: "detail" });
    set(opener, { "aria-expanded": Boolean(line.detail) });
    if (!line.detail) return;
    const content = h("div", { class: "stack" }, detail(line.row));
    line.el.after(fill(line.detail, h("td", { colspan: line.cells.length + 1 }, content)));
  }
  line.el.prepend(h("td", { class: "opener" }, opener));
  set(line.el, {
    class: "opens",
    onclick: (event) => event.target.closest("a, button") || isSelected(line.el) || toggle(),
  });
}

/** @template T @param {HTMLElement} td @param {Column<T>} column @param {T} row */
function drawCell(td, column, row) {
  if (column.cell) return patch(td, column.cell(row));
  const value = column.value?.(row);
  const isCount = column.numeric && isNumeric(value) && Number.isInteger(Number(value));
  const text = clip(column.text?.(row) ?? (isCount ? integer(value) : plain(value ?? NONE)), MAX_CELL_CHARACTERS);
  if (column.grow) set(td, { title: text });
  return column.link ? patch(td, h("a", { href: column.link(row) }, text)) : setText(td, text);
}

/** @param {Column} column */
function classOf(column) {
  return /** @type {const} */ (["numeric", "mono", "grow", "optional"]).filter((name) => column[name]).join(" ");
}

/**
 * Makes children the content of parent, without detaching the one in use.
 * @param {Element} parent @param {Element[]} children
 */
function arrange(parent, children) {
  const wanted = new Set(children);
  for (const child of [...parent.children]) if (!wanted.has(child)) child.remove();
  let next = parent.firstElementChild;
  for (const child of children) {
    if (child === next || (child.parentNode && inUse(child))) next = child.nextElementSibling;
    else parent.insertBefore(child, next);
  }
}
