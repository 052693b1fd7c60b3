// One record: its row in the viewer, and what opens below that.

import { get, url } from "../../lib/api.js";
import { fill, h } from "../../lib/dom.js";
import { bytes, clip, integer, NONE, time } from "../../lib/format.js";
import { href } from "../../lib/router.js";
import { codeBlock, textView } from "../../ui/json.js";
import { badge, failure } from "../../ui/parts.js";

/** @typedef {{schema_id?: number, schema_type?: string, json?: string, truncated?: boolean, error?: string}} Decoded */
/** @typedef {{encoding: "text" | "hex", data: string, size_bytes: number, truncated: boolean, decoded?: Decoded}} Payload */
/**
 * @typedef {object} LogRecord
 * @property {number} partition
 * @property {import("../../lib/json.js").Numeric} offset
 * @property {number} timestamp_ms
 * @property {Payload | null} key
 * @property {Payload | null} value
 * @property {{key: Payload | null, value: Payload | null}[]} headers
 * @property {number} header_count
 * @property {"aborted" | "open" | "unknown"} [transaction] absent if the record is committed, or has no transaction
 */

const MAX_DUMP_BYTES = 16 << 10;

/** @type {Record<string, string>} */
const SCHEMA_TYPES = { AVRO: "Avro", PROTOBUF: "Protobuf", JSON: "JSON" };

const OUTCOMES = /** @type {const} */ ({
  aborted: ["aborted", "bad"],
  open: ["open transaction", "warn"],
  unknown: ["outcome unknown", "warn"],
});

/** @type {import("../../ui/table.js").Column<LogRecord>[]} */
export const recordColumns = [
  { title: "Time (UTC)", text: timeOf },
  { title: "Partition", text: (r) => String(r.partition), numeric: true },
  { title: "Offset", text: (r) => integer(r.offset), numeric: true },
  { title: "Key", cell: (r) => inline(r.key, 300) },
  { title: "Value", cell: valueCell, grow: true },
  { title: "Size", text: (r) => bytes(r.value?.size_bytes), numeric: true, optional: true },
];

/**
 * Shows a record. A search returns only the beginning of a large one, so that is read again.
 * @param {string} topic @param {LogRecord} record @param {AbortSignal} signal
 * @param {string} isolation of the search that has found it
 */
export function recordDetail(topic, record, signal, isolation) {
  const el = h("div", { class: "stack record" }, describe(topic, record, isolation));
  const payloads = [record.key, record.value, ...record.headers.flatMap(({ key, value }) => [key, value])];
  if (payloads.some((p) => p?.truncated || p?.decoded?.truncated) || record.headers.length < record.header_count) {
    get(address(topic, record), signal).then(
      (longer) => fill(el, describe(topic, longer, isolation)),
      (error) => signal.aborted || el.prepend(failure(error)),
    );
  }
  return el;
}

/** @param {LogRecord} record */
function valueCell({ value, transaction }) {
  const outcome = transaction ? [badge(OUTCOMES[transaction][0], OUTCOMES[transaction][1]), " "] : [];
  return [...outcome, ...[value ? inline(value, 300) : badge("tombstone")].flat()];
}

/** @param {string} topic @param {LogRecord} record @param {string} isolation */
function describe(topic, record, isolation) {
  const { partition, offset } = record;
  const here = href(["topics", topic], { partition, from: String(offset), isolation });
  const place = h(
    "a",
    { href: here, title: "Read the partition from here" },
    `Partition ${partition}, offset ${offset}`,
  );
  return [
    h("p", { class: "tagged muted" }, place, record.timestamp_ms >= 0 && `${timeOf(record)} UTC`),
    part(topic, record, "key"),
    part(topic, record, "value") ??
      h("p", null, "The value is null: in a compacted topic, this tombstone deletes the key."),
    record.header_count > 0 && headers(record),
  ];
}

/** @param {string} topic @param {LogRecord} record @param {"key" | "value"} name */
function part(topic, record, name) {
  const payload = record[name];
  if (!payload) return null;
  const { decoded } = payload;
  const { binary, text, truncated } = reading(payload);
  const data = binary ? text.slice(0, 2 * MAX_DUMP_BYTES) : text;
  const shown = bytes(binary ? data.length / 2 : new Blob([data]).size);
  const size = bytes(payload.size_bytes);
  const download = `${topic}-${record.partition}-${record.offset}.${name}`;
  const head = h(
    "div",
    { class: "toolbar" },
    h("b", null, name === "key" ? "Key" : "Value"),
    truncated || data.length < text.length
      ? badge(decoded?.json ? `Cut to ${shown} of JSON` : `Cut to ${shown} of ${size}`, "warn")
      : h("span", { class: "muted" }, size),
    decoded?.schema_type && badge(schemaName(decoded), "info"),
    binary && badge("Not text: shown as hex", "info"),
    h("a", { href: `${address(topic, record)}/${name}`, download, "aria-label": `Download the ${name}` }, "Download"),
  );
  return h(
    "div",
    { class: binary ? "payload dump" : "payload" },
    head,
    decoded?.error && h("p", { class: "muted" }, `Not decoded: ${decoded.error}`),
    data && (binary ? codeBlock(hexDump(data)) : textView(data)),
  );
}

/** @param {LogRecord} record */
function headers({ headers, header_count }) {
  const cut = headers.length < header_count && badge(`Cut to ${headers.length} of ${integer(header_count)}`, "warn");
  const pairs = headers.flatMap(({ key, value }) => [
    h("dt", null, inline(key, 200)),
    h("dd", null, inline(value, 4096)),
  ]);
  return h(
    "div",
    { class: "payload" },
    h("div", { class: "toolbar" }, h("b", null, "Headers"), cut),
    h("dl", { class: "facts" }, pairs),
  );
}

/** Shows the beginning of a payload in one line. @param {Payload | null} payload @param {number} length */
function inline(payload, length) {
  if (!payload) return h("i", { class: "muted" }, "null");
  const { binary, text, truncated } = reading(payload);
  if (!text && !truncated) return h("i", { class: "muted" }, "empty");
  const line = binary ? text.slice(0, length).replace(/..(?!$)/g, "$& ") : text;
  return [binary && badge("binary"), binary && " ", h("code", null, clip(truncated ? `${line}…` : line, length))];
}

/** Returns what to show of a payload: its JSON if it has a schema, or else its text or hex. @param {Payload} payload */
export function reading({ decoded, encoding, data, truncated }) {
  if (decoded?.json) return { binary: false, text: decoded.json, truncated: Boolean(decoded.truncated) };
  return { binary: encoding === "hex", text: data, truncated };
}

/** @param {Decoded} decoded */
function schemaName({ schema_type = "", schema_id }) {
  return [SCHEMA_TYPES[schema_type] ?? schema_type, "schema", schema_id].join(" ");
}

/** Lays bytes out as `hexdump -C` does. @param {string} hex */
function hexDump(hex) {
  const lines = (hex.match(/.{1,32}/g) ?? []).map((line, i) => {
    const pairs = [...(line.match(/../g) ?? [])];
    const text = String.fromCharCode(...pairs.map((pair) => Number.parseInt(pair, 16))).replace(/[^ -~]/g, ".");
    return `${(i * 16).toString(16).padStart(4, "0")}  ${pairs.join(" ").padEnd(47)}  |${text}|`;
  });
  return lines.join("\n");
}

/** @param {LogRecord} record */
function timeOf(record) {
  return record.timestamp_ms < 0 ? NONE : time(record.timestamp_ms, true);
}

/** @param {string} topic @param {LogRecord} record */
function address(topic, record) {
  return url(["topics", topic, "partitions", record.partition, "records", String(record.offset)]);
}
