// The JSON of /v1/pipelines, which openapi.json describes, and the addresses of a pipeline's pages.

import { href } from "../../lib/router.js";

/** The node that stands for the pipeline's error port. It is not in the file. */
export const ERROR_PORT = "errors";

/** The fields that describe the present. */
const PRESENT =
  /_per_second$|^(lag_.*|since|last_commit|busy|waiting|warning|restore|delays|empty_topics|workers|shards)$/;
const STALL_SECONDS = 10;

/**
 * @typedef {object} Pipeline
 * @property {string} name
 * @property {string} [description]
 * @property {boolean} local whether it runs in the process that serves the console
 * @property {string} [worker] the name of that process
 * @property {number} run
 * @property {string} state
 * @property {string} [since] when it came into that state
 * @property {string} [version]
 * @property {{text: string, worker?: string, at?: string, refused?: boolean}} [last_error]
 * @property {{by?: string, reason?: string, at?: string, held?: boolean}} [pause]
 * @property {string} [error]
 * @property {string} [warning]
 * @property {{done: number, total: number}} [restore]
 * @property {string} [started]
 * @property {string} [ended]
 * @property {number} [rows_in]
 * @property {number} [rows_out]
 * @property {number} [rows_in_per_second]
 * @property {number} [rows_out_per_second]
 * @property {number} [lag_rows]
 * @property {number} [lag_seconds]
 * @property {string} [watermark]
 * @property {number} epoch
 * @property {string} [last_commit]
 * @property {number} [late]
 * @property {number} [errors]
 * @property {string} [counted_from] when the counts of rows began
 * @property {Cause[]} [causes]
 * @property {Loss[]} [losses]
 * @property {{text: string, stalled?: boolean}[]} [delays]
 * @property {{text: string}[]} [empty_topics]
 * @property {{state: string, text: string}[]} [migrations]
 * @property {string} [mixed_builds]
 * @property {{node: string, table: string, text: string}[]} [suspended_tables]
 * @property {{time: string, in: number, out: number}[]} history
 * @property {NodeStats[]} [nodes]
 * @property {Worker[]} [workers]
 * @property {Shard[]} [shards]
 * @property {{for_shards: number[], seconds: number}} [waiting]
 */

/** @typedef {{node: string, pattern: string, rows: number, last: string}} Cause */
/** @typedef {{node: string, kind: string, rows?: number, text: string, first: string, last: string, serious?: string}} Loss */

/**
 * @typedef {object} Worker
 * @property {string} name
 * @property {string} [state]
 * @property {string} [host]
 * @property {string} [build]
 * @property {string} [version]
 * @property {string} [console]
 * @property {number[]} [shards]
 * @property {string} [standby_reason]
 */

/**
 * @typedef {object} Shard
 * @property {number} shard
 * @property {string} [worker]
 * @property {string[]} [standbys]
 * @property {number} [state_partitions]
 * @property {number} input_partitions
 * @property {number} epoch
 * @property {string} [last_commit]
 * @property {boolean} [draining]
 * @property {number} [rows_in]
 * @property {number} [lag_rows]
 * @property {number} [lag_seconds]
 * @property {string} [watermark]
 */

/**
 * @typedef {object} NodeStats
 * @property {string} id
 * @property {number} rows_in
 * @property {number} rows_out
 * @property {number} rows_in_per_second
 * @property {number} rows_out_per_second
 * @property {number} late
 * @property {number} errors
 * @property {boolean} [no_topic] the patterns of a source match no topic
 * @property {number} [too_old] the rows that a sink has skipped
 * @property {number} busy
 * @property {number} waiting the share of time for which a later node blocks it
 * @property {string} [outage]
 * @property {number} [backlog_bytes]
 * @property {{done: number, total: number}} [snapshot]
 * @property {number} [state_bytes]
 * @property {number} [state_keys] in memory or on disk
 * @property {number} [state_disk_bytes]
 * @property {number} [state_keys_on_disk]
 * @property {number} [state_misses]
 * @property {number} [state_misses_per_second]
 * @property {number} [state_evictions]
 * @property {number} [state_stalled_seconds]
 * @property {string} [watermark]
 * @property {string} [last_error]
 */

/**
 * @typedef {object} GraphNode
 * @property {string} id
 * @property {string} name
 * @property {"source" | "operator" | "sink"} kind
 * @property {string} verb
 * @property {string} [topic]
 * @property {string} [description]
 * @property {string} [file]
 * @property {number} line
 * @property {string} yaml
 * @property {Field[]} schema
 * @property {string[]} key
 * @property {{field: string, text: string, line: number}[]} expressions
 * @property {boolean} results
 */

/** @typedef {Pipeline & {nodes: NodeStats[], edges: {id: string, rows: number, rows_per_second: number}[]}} Stats */
/** @typedef {{id: string, from: string, to: string, port: string}} Edge */
/** @typedef {{run: number, path: string, nodes: GraphNode[], edges: Edge[]}} Graph */
/** @typedef {{name: string, type: string, duration?: boolean}} Field */
/** @typedef {{seq: number, values: unknown[], time?: string, deleted?: boolean, truncated?: boolean}} Row */
/** @typedef {{columns: Field[], rows: Row[], table: boolean, key: string[], skipped: number, zone?: string}} Rows */

/**
 * @typedef {object} TopicSink
 * @property {string} name
 * @property {string} [from] the operator that feeds it
 * @property {string} topic
 * @property {boolean} [table]
 * @property {string[]} [key]
 * @property {string} [time]
 * @property {"closed" | "open"} [windows]
 * @property {string} [step]
 * @property {string} [final]
 * @property {Field[]} columns
 * @property {string} [unreadable]
 * @property {boolean} [copied] it stands for the topic of a copied table
 */

/**
 * @typedef {object} SavedChart
 * @property {string} name
 * @property {string} title
 * @property {"line" | "bar" | "number" | "table"} show
 * @property {string} [unit]
 * @property {string} sink
 * @property {string} [query]
 * @property {string} [x]
 * @property {string[]} [y]
 * @property {string[]} [by]
 * @property {string} [final]
 * @property {string} [step]
 * @property {number} [last_seconds]
 * @property {string[]} [sinks] all that its SQL reads
 * @property {string[]} [topics] those of the copied tables that it reads
 * @property {boolean} [stacked]
 * @property {boolean} [compare]
 * @property {{above?: number, below?: number}} [warn]
 * @property {{above?: number, below?: number}} [critical]
 */

/** @typedef {{sinks: TopicSink[], charts: SavedChart[], zone: string}} Outputs */

/**
 * Part is a piece of a pipeline's page. The page has one stream of events, for the part on screen.
 * @typedef {object} Part
 * @property {HTMLElement} el
 * @property {(stats: Stats) => void} [update]
 * @property {Record<string, string>} [query] what the stream must carry besides the statistics
 * @property {Record<string, (data: any) => void>} [events] the handlers for that
 * @property {boolean} [readsTopic] its rows are those of all workers
 */

/** @param {import("../../lib/router.js").Page} page @param {import("../../lib/address.js").Query} [query] */
export function linkTo(page, query) {
  return href(["pipelines", page.params.name], query);
}

/** @param {Pipeline} pipeline */
export function isOver({ state }) {
  return ["ended", "finished", "stopped", "failed", "lost"].includes(state);
}

/**
 * Returns what is still known of a pipeline when the server no longer answers: its totals and its past.
 * @template {Pipeline} P @param {P} pipeline @returns {P}
 */
export function unheard(pipeline) {
  if (isOver(pipeline)) return pipeline;
  /** @param {object} figures @returns {any} */
  const past = (figures) => Object.fromEntries(Object.entries(figures).filter(([name]) => !PRESENT.test(name)));
  const { nodes, edges } = /** @type {Partial<Stats>} */ (pipeline);
  return { ...past(pipeline), state: "unknown", nodes: nodes?.map(past), edges: edges?.map(past) };
}

/**
 * Reports whether no rows move although a node is not idle. A pipeline whose sources answer stays "running"
 * while a sink or a commit hangs.
 * @param {Stats} stats
 */
export function isStalled({ state, history, nodes }) {
  const stillSeconds = history.length - 1 - history.findLastIndex((point) => point.in > 0 || point.out > 0);
  return state === "running" && stillSeconds >= STALL_SECONDS && nodes.some((node) => node.busy + node.waiting > 0.9);
}

/**
 * Reports whether a sink's windows close in the order of its time column, and then stay as they are.
 * @param {TopicSink} sink @param {string | undefined} final the column that tells closed windows from open ones
 */
export function keepsClosedWindows({ windows, step, table, key = [], time = "" }, final) {
  return Boolean(step && (final || windows === "closed")) && (!table || key.includes(time));
}

/** Reports whether an edge carries late or failed rows. @param {Edge} edge */
export function isRejects({ from, port }) {
  return from === ERROR_PORT || /^(errors|(.+_)?late)$/.test(port);
}

/** Returns "per_minute.late → archive". @param {Graph} graph @param {Edge} edge */
export function edgeName(graph, { from, port, to }) {
  return `${port && from !== ERROR_PORT ? `${from}.${port}` : from} → ${graph.nodes.find((node) => node.id === to)?.name}`;
}

/** Returns the source by which a query reads a sink. @param {string} pipeline @param {TopicSink} sink */
export const sourceOf = (pipeline, sink) => (sink.copied ? sink.topic : `${pipeline}:${sink.name}`);
