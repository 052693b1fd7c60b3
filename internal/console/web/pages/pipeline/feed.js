import { fill, h, patch, setText } from "../../lib/dom.js";
import { MICROSECONDS, plain, quantity } from "../../lib/format.js";
import { isNumber, isTime } from "../../lib/series.js";
import { throttle } from "../../lib/throttle.js";
import { jsonView } from "../../ui/json.js";
import { badge, button, empty, notice } from "../../ui/parts.js";
import { Table } from "../../ui/table.js";

/** @import { Column } from "../../ui/table.js" */
/** @import { Field, Row } from "./model.js" */

/**
 * Feed is a table of rows that keep arriving. It holds still while it is paused, and while the reader has scrolled,
 * selected or opened something in it.
 */
export class Feed {
  #label;
  /** @type {Table | undefined} */
  #table;
  /** @type {unknown[] | undefined} rows that are not shown yet */
  #pending;
  #drawSoon = throttle(() => this.#draw());
  #shape = "";
  #paused = false;
  #blank = h("div", { class: "blank" });
  #status = h("span", { class: "muted" });
  #pause = button("Freeze", () => {
    this.#paused = !this.#paused;
    this.#pause.textContent = this.#paused ? "Follow" : "Freeze";
    this.#draw();
  });

  /** @param {string} label */
  constructor(label) {
    this.#label = label;
    this.el = h("div", { class: "feed" }, h("div", { class: "frame" }, this.#blank));
    this.controls = h("div", { class: "feed-controls" }, this.#status, this.#pause);
  }

  /** Sets what stands in place of the table while there are no rows. @param {string} title @param {string} hint */
  whenEmpty(title, hint) {
    const offline = empty("Nothing was received", "Millrace does not answer.");
    patch(this.#blank, empty(title, hint), offline);
  }

  /**
   * @template {{seq: number | string}} T
   * @param {Column<T>[]} columns @param {T[]} rows newest first
   * @param {(row: T) => import("../../lib/dom.js").Child} detail
   */
  show(columns, rows, detail) {
    const shape = columns.map((column) => column.title).join();
    if (shape !== this.#shape) {
      this.#shape = shape;
      this.#table = new Table({ label: this.#label, columns, detail, key: (row) => row.seq, empty: this.#blank });
      this.#table.update([]);
      fill(this.el, this.#table.el);
    }
    this.#pending = rows;
    if (rows.length) this.#drawSoon();
    else this.#draw();
  }

  /**
   * Is show for a pipeline's rows.
   * @param {Field[]} fields @param {Row[]} rows @param {boolean} changes rows upsert or delete
   */
  showRows(fields, rows, changes = false) {
    const columns = fields.map(fieldColumn);
    if (changes)
      columns.unshift({ title: "Change", cell: (row) => (row.deleted ? badge("delete", "warn") : badge("upsert")) });
    this.show([...columns, { title: "", cell: () => null }], rows, (row) => [
      row.truncated && notice("info", "Long values are truncated here. The pipeline has them in full."),
      jsonView(Object.fromEntries(fields.map(({ name }, i) => [name, row.values[i]]))),
    ]);
  }

  #draw() {
    const held = this.#pending && !this.#paused && this.#table?.beingRead;
    setText(this.#status, held ? "Held while you read" : "");

    if (held && this.el.isConnected) this.#drawSoon();
    if (held || this.#paused || !this.#pending) return;
    this.#table?.update(this.#pending);
    this.#pending = undefined;
  }
}

/** @param {Field} field @param {number} i @returns {Column<Row>} */
export function fieldColumn(field, i) {
  return {
    title: field.name,
    value: ({ values }) => (isTime(field) && values[i] ? Date.parse(String(values[i])) : values[i]),
    text: ({ values }) => (field.duration && values[i] != null ? quantity(values[i], MICROSECONDS) : plain(values[i])),
    numeric: isNumber(field),
    mono: true,
  };
}
