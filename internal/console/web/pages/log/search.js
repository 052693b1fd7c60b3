// The form above a topic's records.

import { ApiError } from "../../lib/api.js";
import { h, set } from "../../lib/dom.js";
import { failure, field, notice, select } from "../../ui/parts.js";
import { targetFields } from "./target.js";

/** The parameters of a search. They are the same in the page's address and in the API. */
export const PARAMETERS = ["from", "partition", "isolation", "key", "filter"];

const EXAMPLES = [
  ['value.user.country == "de" and value.price > 100', "JSON fields"],
  ["int(value.sold) > int(value.stock)", "two fields, converted with string, int, float or bool"],
  ['text contains "timeout"', "the whole value as text"],
  ['key startsWith "eu-" and headers.trace != nil', "the key and a header"],
  ["hour(time) == 9 and offset > 100", "time, partition and offset"],
  ["value_bytes == nil", "tombstones"],
];

/**
 * @param {URLSearchParams} query the initial values @param {number} partitions
 * @param {(search: Record<string, string>) => void} onSearch
 */
export function searchForm(query, partitions, onSearch) {
  const from = targetFields(
    "Start at",
    [
      ["end", "Newest"],
      ["start", "Oldest"],
    ],
    query.get("from") ?? "end",
  );
  const numbers = Array.from({ length: partitions }, (_, i) => String(i));
  const partition = select([["", "All"], ...numbers], query.get("partition"));
  const isolation = select(
    [
      ["", "Committed"],
      ["read_uncommitted", "Uncommitted too"],
    ],
    query.get("isolation"),
  );
  const key = textInput(query, "key", "Any");
  const filter = textInput(query, "filter", "e.g. value.id == 7");

  /** @param {Event} event */
  function onsubmit(event) {
    event.preventDefault();
    const start = from.value() === "end" ? "" : from.value();
    onSearch({
      from: start,
      partition: partition.value,
      isolation: isolation.value,
      key: key.value,
      filter: filter.value.trim(),
    });
  }
  const examples = EXAMPLES.flatMap(([code, what]) => [h("dt", null, h("code", null, code)), h("dd", null, what)]);
  return h(
    "form",
    {
      class: "card stack search",
      role: "search",
      onsubmit,
      onchange: (e) => e.target.matches("select") && e.target.form.requestSubmit(),
    },
    h(
      "div",
      { class: "toolbar" },
      from.fields,
      field("Partition", partition),
      field("Transactions", isolation),
      field("Key", key),
      set(field("Filter", filter), { class: "field wide" }),
      h("button", { class: "primary" }, "Search"),
    ),
    h("details", { class: "more" }, h("summary", null, "Examples of filters"), h("dl", { class: "facts" }, examples)),
  );
}

/** Shows why a search failed, with the filter's faulty part marked. @param {unknown} error @param {string} filter */
export function searchFailure(error, filter) {
  if (!(error instanceof ApiError && error.position)) return failure(error);
  const { from, to } = error.position;
  /** @param {number} start @param {number} [end] */
  const part = (start, end) => [...filter].slice(start, end).join("");
  const marked = h("code", null, part(0, from), h("mark", { class: "fault" }, part(from, to) || " "), part(to));
  return notice("bad", `Filter, column ${from + 1}: ${error.message}\n`, marked);
}

/** @param {URLSearchParams} query @param {string} name @param {string} placeholder */
function textInput(query, name, placeholder) {
  return h("input", {
    name,
    placeholder,
    value: query.get(name),
    class: "mono",
    size: 14,
    spellcheck: "false",
    autocapitalize: "off",
  });
}
