// The tabs "Errors" and "Late rows". The counts are the pipeline's committed totals. The rows come from the topics that
// keep them, or else from a worker's sample.

import { ApiError, get, url } from "../../lib/api.js";
import { fill, h, patch } from "../../lib/dom.js";
import { integer, NONE, plural, time } from "../../lib/format.js";
import { href } from "../../lib/router.js";
import { codeBlock, textView } from "../../ui/json.js";
import { failure, field, notice, select } from "../../ui/parts.js";
import { Feed } from "./feed.js";
import { linkTo } from "./model.js";
import { moment, sentence } from "./status.js";

/** @import { Page } from "../../lib/router.js" */
/** @import { Cause, Graph, Pipeline } from "./model.js" */

/**
 * @typedef {object} Rejected
 * @property {number} seq in a topic, its offset
 * @property {string} [kept_in] the topic; absent for a row of the sample
 * @property {number} [kept_partition]
 * @property {"error" | "late"} kind
 * @property {string} node
 * @property {string} time
 * @property {string} cause
 * @property {string} pattern
 * @property {string} [position]
 * @property {string} [source]
 * @property {boolean} decoded then record is the row as the node received it
 * @property {string} record
 * @property {string} [original] the text that the row was decoded from
 * @property {"text" | "base64"} encoding
 * @property {boolean} truncated
 * @property {string} [topic]
 * @property {number} [partition]
 * @property {string} [offset]
 */

const READ_EVERY_MS = 2000;
const NO_ROWS =
  "No such row is among the latest in a topic, or in this console's sample. " +
  "A topic sink with from: errors keeps failed and late rows.";

const KINDS = /** @type {const} */ ({
  error: {
    view: "errors",
    noun: "failed row",
    hint: "A row that cannot be decoded or computed appears here, with its cause.",
  },
  late: { view: "late", noun: "late row", hint: "A row that arrives too far behind the watermark appears here." },
});

/**
 * @typedef {object} Line a late row, or a cause
 * @property {string} seq
 * @property {string} node
 * @property {string} cause
 * @property {string} time
 * @property {number} [count] absent if the totals lack it, like the row that has stopped the pipeline
 * @property {Rejected[]} rows newest first
 */

/** @type {import("../../ui/table.js").Column<Line>} */
const COUNT = { title: "Rows", value: (line) => line.count, text: (line) => integer(line.count), numeric: true };

/**
 * Returns a tab that reads its rows again only when the totals or the state have changed.
 * @param {Page} page @param {Graph | undefined} graph absent for a pipeline in another process
 * @param {Rejected["kind"]} kind
 */
export function rejectedTab(page, graph, kind) {
  const { view, noun, hint } = KINDS[kind];
  /** @type {{rows: Rejected[], missing?: string[]} | undefined} */
  let answer;
  return (/** @type {AbortSignal} */ signal) => {
    const node = page.query.get("node");
    const [feed, summary, about, problem] = [new Feed(`${noun}s`), h("span"), h("p", { class: "muted" }), h("div")];
    const all = node && h("a", { href: linkTo(page, { view }) }, "Show all components");
    /** @type {Pipeline} */
    let stats;
    let [seen, readsDue, readAt] = ["", 0, 0];

    async function read() {
      readAt = Infinity;
      try {
        answer = await get(url(["pipelines", page.params.name, "rejected"]), signal);
        readsDue--;
        patch(problem, answer?.missing && notice("warn", answer.missing.flatMap(sentence)));
      } catch (error) {
        if (signal.aborted) return;
        if (!(error instanceof ApiError) || error.status > 0) patch(problem, failure(error)); // else the shell says it
      }
      readAt = Date.now();
      draw();
    }
    function draw() {
      const total = (node ? stats.nodes?.find(({ id }) => id === node) : stats)?.[view];
      const rows = (answer?.rows ?? []).filter((row) => !node || isAt(row, node)).reverse();
      const loading = !answer && !problem.firstChild;
      const causes = ((!loading && stats.causes) || []).filter((cause) => !node || isAt({ node }, cause.node));
      const lines = kind === "late" ? rows.filter((row) => row.kind === kind).map(lineOf) : byCause(causes, rows);
      feed.show([...(kind === "late" ? [] : [COUNT]), ...columns(page)], lines, (line) => lineDetail(graph, line));
      const since = stats.counted_from ? [" since ", moment(stats.counted_from)] : [];
      patch(summary, total != null && [plural(total, noun), node && ` at ${node}`, ...since]);
      patch(about, origins(lines));
      if (loading) feed.whenEmpty("Loading…", hint);
      else if (total === 0) feed.whenEmpty(`No ${noun}s`, hint);
      else feed.whenEmpty("No rows to show", NO_ROWS);
    }
    return {
      el: h(
        "div",
        { class: "stack rejected" },
        h("div", { class: "toolbar" }, summary, all, feed.controls),
        problem,
        feed.el,
        about,
      ),
      /** @param {Pipeline} now */
      update(now) {
        stats = now;
        // A commit reaches its topics one after the other, so the first read can be too early.
        const version = `${now[view]} ${now.state}`;
        if (version !== seen) [seen, readsDue] = [version, readAt === Infinity ? 3 : 2];
        if (readsDue > 0 && Date.now() - readAt >= READ_EVERY_MS) read();
        draw();
      },
    };
  };
}

/**
 * Reports whether a row is of a component. A topic names the parts of a component, and a sink without its prefix.
 * @param {{node: string}} row @param {string} id
 */
function isAt({ node }, id) {
  return [node, `sink.${node}`].includes(id) || node.startsWith(`${id}.`) || node.startsWith(`${id}__`);
}

/** @param {Rejected} row @returns {Line} */
function lineOf(row) {
  const { node, cause, time } = row;
  return { seq: `${row.kept_in} ${row.kept_partition} ${row.seq}`, node, cause, time, rows: [row] };
}

/** Returns a line for each cause, with its rows. @param {Cause[]} causes @param {Rejected[]} rows newest first */
function byCause(causes, rows) {
  /** @type {(Line & {pattern: string})[]} */
  const lines = causes.map(({ node, pattern, rows: count, last }) => {
    return { seq: `${node} ${pattern}`, node, pattern, cause: pattern, time: last, count, rows: [] };
  });
  for (const row of rows) {
    const line = lines.find(({ node, pattern }) => pattern === row.pattern && isAt(row, node));
    if (line?.rows.push(row) === 1) line.cause = row.cause;
    if (!line && row.kind === "error")
      lines.push({ ...lineOf(row), seq: `${row.node} ${row.pattern}`, pattern: row.pattern });
  }
  return lines;
}

/** Says where the rows on screen come from. @param {Line[]} lines */
function origins(lines) {
  const topics = new Set(lines.flatMap((line) => line.rows.map((row) => row.kept_in)));
  const sampled = topics.delete(undefined);
  const links = [...topics].flatMap((name, i) => [i > 0 && ", ", h("a", { href: href(["topics", `${name}`]) }, name)]);
  return [
    links.length > 0 && ["These are the latest rows in ", ...links, ". "],
    sampled &&
      `${links.length ? "The others" : "The rows"} are a sample of what this worker has seen since it started.`,
  ].flat();
}

/** @param {Page} page @returns {import("../../ui/table.js").Column<Line>[]} */
function columns(page) {
  /** @param {Line} line */
  const record = ({ rows: [row] }) =>
    !row ? NONE : row.encoding === "text" ? (row.original ?? row.record) : "(not text)";
  return [
    // A record in the topic of a late port has the row's event time, and not the time when the row came.
    { title: "Time (UTC)", value: (line) => line.time, text: (line) => time(line.time), mono: true, optional: true },
    { title: "Component", value: (line) => line.node, link: (line) => linkTo(page, { node: line.node }) },
    {
      title: "Cause",
      value: (line) => line.cause,
      cell: (line) => h("span", { class: "clamped" }, line.cause),
      grow: true,
    },
    { title: "Record", text: record, mono: true, optional: true },
  ];
}

/** @param {Graph | undefined} graph @param {Line} line */
function lineDetail(graph, { cause, rows }) {
  if (rows.length === 0) return [h("b", null, cause), h("p", { class: "muted" }, NO_ROWS)];
  const shown = h("div", { class: "stack" }, detail(graph, rows[0]));
  if (rows.length === 1) return shown;
  const options = rows.map((row, i) => [String(i), `${rows.length - i}: ${time(row.time)} ${row.position ?? ""}`]);
  const chooser = select(options, "0", (i) => fill(shown, detail(graph, rows[Number(i)])));
  return [h("div", { class: "toolbar" }, field(`One of ${rows.length} recent rows with this error`, chooser)), shown];
}

/** @param {Graph | undefined} graph @param {Rejected} row */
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
  const kept = { partition: row.kept_partition ?? 0, from: row.seq };
  const keptLink = row.kept_in && h("a", { href: href(["topics", row.kept_in], kept) }, `Open it in ${row.kept_in}`);
  return [
    h("b", null, cause),
    h("p", { class: "muted" }, notes, topicLink, topicLink && keptLink && " · ", keptLink),
    ...(original ? [codeBlock(original), h("p", { class: "muted" }, reached)] : []),
    encoding === "text" ? textView(record) : codeBlock(hex(record)),
  ];
}

/** Says where the original record is. @param {Graph | undefined} graph @param {Rejected} row */
function origin(graph, { source, position, topic }) {
  const [, split, number] = position?.match(/^(.*):(\d+)$/s) ?? [];
  if (!number) return "Its original record is not known. ";
  const verb = graph?.nodes.find(({ id }) => id === source)?.verb;
  if (verb === "file") return `From line ${number} of ${split}. `;
  return topic || verb === "topic"
    ? `From offset ${number} of ${split}. `
    : `From source ${source}, position ${position}. `;
}

/** @param {string} base64 */
function hex(base64) {
  return Array.from(atob(base64), (byte) => byte.charCodeAt(0).toString(16).padStart(2, "0")).join(" ");
}
