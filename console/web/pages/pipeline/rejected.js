// The tabs "Errors" and "Late rows": each row with its cause and its record. Equal errors share a line.

import { groupAlike } from "../../lib/alike.js";
import { fill, h, patch } from "../../lib/dom.js";
import { integer, plural, time } from "../../lib/format.js";
import { href } from "../../lib/router.js";
import { codeBlock, textView } from "../../ui/json.js";
import { field, select } from "../../ui/parts.js";
import { Feed } from "./feed.js";
import { linkTo } from "./model.js";

/** @import { Page } from "../../lib/router.js" */
/** @import { Graph, Part } from "./model.js" */

/**
 * @typedef {object} Rejected
 * @property {number} seq
 * @property {"error" | "late"} kind
 * @property {string} node
 * @property {string} time
 * @property {string} cause
 * @property {string} [position]
 * @property {string} [source]
 * @property {boolean} decoded then record is the row as the node received it
 * @property {string} record
 * @property {string} [original] the text in a file that the row was decoded from
 * @property {"text" | "base64"} encoding
 * @property {boolean} truncated
 * @property {string} [topic]
 * @property {number} [partition]
 * @property {string} [offset]
 */

const ROWS_PER_NODE = 100; // so that a flood from one node does not hide another node's rows

const KINDS = /** @type {const} */ ({
  error: {
    view: "errors",
    noun: "failed row",
    hint: "A row that cannot be decoded or computed appears here, with its cause.",
  },
  late: { view: "late", noun: "late row", hint: "A row that arrives too far behind the watermark appears here." },
});

/** @typedef {Rejected & {alike: Rejected[]}} Group its newest row, and all its rows */

/** @type {import("../../ui/table.js").Column<Group>} */
const COUNT = { title: "Rows", value: (group) => group.alike.length, numeric: true };

/** @param {Page} page @param {Graph} graph @param {Rejected["kind"]} kind @returns {() => Part} */
export function rejectedTab(page, graph, kind) {
  const { view, noun, hint } = KINDS[kind];
  /** @type {Rejected[]} newest first */
  let kept = [];
  return () => {
    const node = page.query.get("node");
    const [feed, summary] = [new Feed(`${noun}s`), h("span", { class: "muted" })];
    /** @param {{rows: Rejected[]}} more */
    function rejected(more) {
      const fresh = more.rows.filter((row) => row.kind === kind && row.seq > (kept[0]?.seq ?? -1));
      kept = newestPerNode([...fresh.reverse(), ...kept]);
      const rows = kept.filter((row) => !node || row.node === node);
      if (kind === "late") feed.show(columns(page), rows, (row) => detail(graph, row));
      else feed.show([COUNT, ...columns(page)], groupAlike(rows), (group) => groupDetail(graph, group));
    }
    rejected({ rows: [] });
    const all = node && h("a", { href: linkTo(page, { view }) }, "Show all components");
    return {
      el: h("div", { class: "stack rejected" }, h("div", { class: "toolbar" }, summary, all, feed.controls), feed.el),
      query: { rejected: "true" },
      events: { rejected },
      update(stats) {
        const total = (node ? stats.nodes.find(({ id }) => id === node) : stats)?.[view] ?? 0;
        patch(
          summary,
          plural(total, noun),
          node && ` at ${node}`,
          total > ROWS_PER_NODE && `; the last ${integer(ROWS_PER_NODE)} of each component are shown`,
        );
        feed.whenEmpty(total ? "Loading…" : `No ${noun}s`, hint);
      },
    };
  };
}

/** @param {Rejected[]} rows newest first */
function newestPerNode(rows) {
  const counts = new Map();
  return rows.filter(({ node }) => {
    counts.set(node, (counts.get(node) ?? 0) + 1);
    return counts.get(node) <= ROWS_PER_NODE;
  });
}

/** @param {Page} page @returns {import("../../ui/table.js").Column<Rejected>[]} */
function columns(page) {
  return [
    { title: "Seen (UTC)", value: (row) => row.seq, text: (row) => time(row.time), mono: true, optional: true },
    { title: "Component", value: (row) => row.node, link: (row) => linkTo(page, { node: row.node }) },
    {
      title: "Cause",
      value: (row) => row.cause,
      cell: (row) => h("span", { class: "clamped" }, row.cause),
      grow: true,
    },
    {
      title: "Record",
      text: (row) => (row.encoding === "text" ? (row.original ?? row.record) : "(not text)"),
      mono: true,
      optional: true,
    },
  ];
}

/** @param {Graph} graph @param {Group} group */
function groupDetail(graph, { alike }) {
  const shown = h("div", { class: "stack" }, detail(graph, alike[0]));
  if (alike.length === 1) return shown;
  const options = alike.map((row, i) => [String(i), `${alike.length - i}: ${time(row.time)} ${row.position ?? ""}`]);
  const chooser = select(options, "0", (i) => fill(shown, detail(graph, alike[Number(i)])));
  return [h("div", { class: "toolbar" }, field(`One of ${alike.length} rows with this error`, chooser)), shown];
}

/** @param {Graph} graph @param {Rejected} row */
function detail(graph, row) {
  const { cause, node, decoded, record, original, encoding, truncated, topic, partition, offset } = row;
  const reached = `This is the row as it reached ${node}. `;
  const notes = [
    origin(graph, row),
    original ? "This is the original record. " : decoded && reached,
    encoding !== "text" && "The record is not text; these are its bytes. ",
    truncated && "It is too long to show in full. ",
  ];
  const topicLink =
    topic && h("a", { href: href(["topics", topic], { partition, from: offset }) }, "Open the original record");
  return [
    h("b", null, cause),
    h("p", { class: "muted" }, notes, topicLink),
    ...(original ? [codeBlock(original), h("p", { class: "muted" }, reached)] : []),
    encoding === "text" ? textView(record) : codeBlock(hex(record)),
  ];
}

/** Says where the original record is. @param {Graph} graph @param {Rejected} row */
function origin(graph, { source, position }) {
  const [, split, number] = position?.match(/^(.*):(\d+)$/s) ?? [];
  if (!number) return "It has no single original record. ";
  const verb = graph.nodes.find(({ id }) => id === source)?.verb;
  if (verb === "file") return `From line ${number} of ${split}. `;
  return verb === "topic" ? `From offset ${number} of ${split}. ` : `From source ${source}, position ${position}. `;
}

/** @param {string} base64 */
function hex(base64) {
  return Array.from(atob(base64), (byte) => byte.charCodeAt(0).toString(16).padStart(2, "0")).join(" ");
}
