import { get, poll, url } from "../../lib/api.js";
import { fill, h, patch, set, setText } from "../../lib/dom.js";
import { integer, plural } from "../../lib/format.js";
import { href } from "../../lib/router.js";
import { button, empty, notice } from "../../ui/parts.js";
import { Table } from "../../ui/table.js";
import { chosenFields, columnsWith, fieldChooser } from "./fields.js";
import { sentences } from "./live.js";
import { recordDetail } from "./record.js";
import { PARAMETERS, searchFailure, searchForm } from "./search.js";

const TAIL_RECORDS = 100;

/**
 * @typedef {object} Found a page of a search
 * @property {import("./record.js").LogRecord[]} records
 * @property {number} scanned
 * @property {number} remaining
 * @property {string} [next]
 * @property {string} newer
 * @property {boolean} limited
 * @property {string} [filter_error]
 * @property {string[]} missing
 * @property {boolean} [open_transaction]
 * @property {string} [blocked]
 */

/**
 * Viewer searches a topic's records, or follows the newest.
 *
 * The address holds the search and its cursor. Every control changes the address, and the viewer shows what that
 * names, so links and the browser's Back button work.
 */
export class Viewer {
  #page;
  #topic;
  #partitions;
  #table;
  #fields;
  /** @type {Found["records"]} */
  #records = [];
  #request = new AbortController();
  /** @type {Map<string, {cursor: string, scanned: number}>} the page before each cursor, and the offsets up to it */
  #before = new Map();
  /** @type {string | undefined} */
  #nextCursor;
  #typed = false; // the form already shows the search in the address
  #form = h("div");
  #warnings = h("div");
  #blank = h("div");
  #progress = h("p", { class: "muted", role: "status" });
  #follow = button("Live tail", () => this.#go({ live: this.#param("live") ? "" : "1", from: "", cursor: "" }));
  #previous = button("Previous", () => this.#go({ cursor: this.#before.get(this.#param("cursor"))?.cursor ?? "" }));
  #next = button("Next", () => this.#nextCursor && this.#go({ cursor: this.#nextCursor }));

  /** @param {import("../../lib/router.js").Page} page @param {string} topic @param {number} partitions */
  constructor(page, topic, partitions) {
    this.#page = page;
    this.#topic = topic;
    this.#partitions = partitions;
    this.#table = this.#newTable();
    this.#fields = fieldChooser(page, () => this.#changeColumns());
    const controls = h("div", { class: "toolbar progress" }, this.#progress, this.#follow, this.#previous, this.#next);
    this.parts = [this.#form, this.#warnings, this.#fields.el, controls, this.#table.el];
    page.onQuery = () => this.#show();
    this.#show();
  }

  #newTable() {
    const table = new Table({
      label: "Records",
      columns: columnsWith(chosenFields(this.#page)),
      key: (r) => `${r.partition}/${r.offset}`,
      empty: this.#blank,
      detail: (r) => recordDetail(this.#topic, r, this.#page.signal, this.#param("isolation")),
      stacked: true,
    });
    table.el.classList.add("records");
    return table;
  }

  #changeColumns() {
    const table = this.#newTable();
    this.#table.el.replaceWith(table.el);
    this.#table = table;
    table.update(this.#records);
  }

  /** @param {Found["records"]} records */
  #draw(records) {
    this.#records = records;
    this.#fields.update(records);
    this.#table.update(records);
  }

  /** @param {string} name */
  #param(name) {
    return this.#page.query.get(name) ?? "";
  }

  /** @param {Record<string, string>} changes */
  #go(changes) {
    const before = location.hash;
    location.hash = href(["topics", this.#topic], { ...Object.fromEntries(this.#page.query), ...changes });
    if (location.hash === before) this.#show();
  }

  /** @param {Record<string, string>} search */
  #submit(search) {
    this.#typed = true;
    this.#before.clear();
    this.#go({ ...search, cursor: "", live: search.from ? "" : this.#param("live") });
  }

  #show() {
    this.#request.abort();
    this.#request = new AbortController();
    const signal = AbortSignal.any([this.#request.signal, this.#page.signal]);
    const following = Boolean(this.#param("live"));
    if (!this.#typed)
      fill(
        this.#form,
        searchForm(this.#page.query, this.#partitions, (s) => this.#submit(s)),
      );
    this.#typed = false;
    this.#offerNext(undefined);
    setText(this.#progress, "Searching…");
    set(this.#progress, { "aria-live": following ? "off" : null });
    fill(this.#follow, following ? "Stop tail" : "Live tail");
    fill(this.#previous, this.#param("cursor") && !this.#before.has(this.#param("cursor")) ? "First" : "Previous");
    set(this.#previous, { hidden: following, "aria-disabled": !this.#param("cursor") });
    set(this.#next, { hidden: following });
    if (following) this.#tail(signal);
    else this.#search(signal).catch((error) => signal.aborted || this.#fail(error));
  }

  /** @param {AbortSignal} signal */
  async #search(signal) {
    const cursor = this.#param("cursor");
    /** @type {Found} */
    const found = await get(this.#address({ cursor }), signal);
    const scanned = (this.#before.get(cursor)?.scanned ?? 0) + found.scanned;
    if (found.next && found.next !== cursor) this.#before.set(found.next, { cursor, scanned });
    const extent = found.next
      ? `${integer(scanned)} of ${integer(scanned + found.remaining)} offsets`
      : plural(scanned, "offset");
    const last = found.open_transaction ? " up to an open transaction" : " to the end";
    const end = found.limited ? ", paused at the scan limit" : found.next ? "" : last;
    setText(this.#progress, `${plural(found.records.length, "record")} · searched ${extent}${end}`);
    fill(this.#blank, this.#whyNothing(found));
    this.#offerNext(found.next, found.limited);
    this.#warn(found);
    this.#draw(found.records);
    if (this.#table.el.getBoundingClientRect().top < 0) this.#table.el.scrollIntoView();
  }

  /** Shows the newest records each second. On a busy topic it skips the rest. @param {AbortSignal} signal */
  #tail(signal) {
    /** @type {Found["records"]} */
    let records = [];
    let cursor = "";
    let skipped = 0;
    /** @param {Found} found */
    const onData = (found) => {
      const held = cursor !== "" && this.#table.beingRead;
      if (cursor) skipped += found.remaining;
      cursor = found.newer;
      records = [...found.records, ...records].slice(0, TAIL_RECORDS);
      const state = held ? "Paused while you read a record" : "Following new records";
      setText(this.#progress, skipped ? `${state} · skipped ${plural(skipped, "offset")} to keep up` : state);
      this.#warn(found);
      if (!held) this.#draw(records);
    };
    fill(this.#blank, empty("Waiting for records"));
    const address = () => this.#address({ cursor, from: "", limit: TAIL_RECORDS });
    poll(address, signal, onData, { everyMs: 1000, onError: (error) => this.#fail(error) });
  }

  /** @param {import("../../lib/address.js").Query} more */
  #address(more) {
    const search = Object.fromEntries(PARAMETERS.map((name) => [name, this.#param(name)]));
    return url(["topics", this.#topic, "records"], { ...search, ...more });
  }

  /** @param {string | undefined} cursor */
  #offerNext(cursor, limited = false) {
    this.#nextCursor = cursor;
    fill(
      set(this.#next, { "aria-disabled": !cursor, class: limited ? "primary" : null }),
      limited ? "Continue" : "Next",
    );
  }

  /** @param {Found} found */
  #whyNothing(found) {
    if (found.limited) return empty("No match so far", "Continue to search the rest of the topic.");
    if (found.missing.length) return empty("No records from the partitions that answered");
    if (found.open_transaction)
      return empty(
        "Nothing before the open transaction",
        "Choose “Uncommitted too” to search the records that it hides.",
      );
    if (this.#param("key") || this.#param("filter")) return empty("No record matches");
    return empty("No records here", this.#param("isolation") ? "" : "Open and aborted transactions are left out.");
  }

  /** @param {Found} found */
  #warn({ missing, filter_error, blocked }) {
    const failed = filter_error ? [`records on which the filter fails are left out, such as ${filter_error}`] : [];
    patch(
      this.#warnings,
      sentences("warn", [...missing, ...failed]),
      blocked && notice("warn", `Incomplete: ${blocked}`),
    );
    this.#table.el.hidden = false;
  }

  /** @param {unknown} error */
  #fail(error) {
    patch(this.#warnings, searchFailure(error, this.#param("filter")));
    setText(this.#progress, "");
    this.#table.el.hidden = true;
  }
}
