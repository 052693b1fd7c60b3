// The fields of JSON values, as columns of the viewer. The address keeps those that the reader has chosen.

import { fill, h } from "../../lib/dom.js";
import { clip, NONE, plain } from "../../lib/format.js";
import { parse } from "../../lib/json.js";
import { checkbox } from "./live.js";
import { reading, recordColumns } from "./record.js";

/** @import { Page } from "../../lib/router.js" */
/** @import { LogRecord } from "./record.js" */

const MAX_FIELDS = 100;

/** @type {WeakMap<LogRecord, Map<string, unknown>>} */
const parsed = new WeakMap();

/** @param {Page} page @returns {string[]} */
export function chosenFields(page) {
  const names = tryParse(page.query.get("fields") ?? "");
  return Array.isArray(names) ? names.map(plain) : [];
}

/** Returns the viewer's columns, with fields before the value. @param {string[]} names */
export function columnsWith(names) {
  const fields = names.map((name) => ({
    title: clip(name, 40) || '""',
    mono: true,
    /** @param {LogRecord} record */
    text(record) {
      if (fieldsOf(record).has(name)) return plain(fieldsOf(record).get(name));
      return record.value && reading(record.value).truncated ? "(large record)" : NONE;
    },
  }));
  return recordColumns.flatMap((column) => (column.grow ? [...fields, column] : column));
}

/** Offers each field that a record has had. @param {Page} page @param {() => void} onChange */
export function fieldChooser(page, onChange) {
  const boxes = h("div", { class: "toolbar mono" });
  const el = h("details", { class: "more", hidden: true }, h("summary", null, "Show fields as columns"), boxes);
  const offered = new Set();
  let shown = page.query.get("fields");
  /** @param {string} name @param {boolean} wanted */
  function choose(name, wanted) {
    const names = wanted ? [...chosenFields(page), name] : chosenFields(page).filter((other) => other !== name);
    shown = names.length ? JSON.stringify(names) : null;
    page.setQuery({ fields: shown });
    onChange();
  }
  /** @param {LogRecord[]} records */
  function update(records) {
    if (shown !== page.query.get("fields")) {
      shown = page.query.get("fields"); // the reader has followed a link, or gone back
      offered.clear();
      fill(boxes);
      onChange();
    }
    const chosen = chosenFields(page);
    for (const name of [...chosen, ...records.flatMap((record) => [...fieldsOf(record).keys()])]) {
      if (offered.has(name) || offered.size === MAX_FIELDS) continue;
      offered.add(name);
      boxes.append(checkbox(clip(name, 40) || '""', chosen.includes(name), (wanted) => choose(name, wanted)));
    }
    el.hidden = !offered.size;
  }
  return { el, update };
}

/** @param {LogRecord} record */
function fieldsOf(record) {
  let fields = parsed.get(record);
  if (fields) return fields;
  const text = record.value ? reading(record.value).text : "";
  fields = new Map(Object.entries((/^\s*\{/.test(text) && tryParse(text)) || {}));
  parsed.set(record, fields);
  return fields;
}

/** @param {string} text */
function tryParse(text) {
  try {
    return parse(text);
  } catch {
    return null;
  }
}
