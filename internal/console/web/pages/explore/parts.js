// What the pages that run queries share.

import { ApiError, server } from "../../lib/api.js";
import { h } from "../../lib/dom.js";
import { href } from "../../lib/router.js";
import { empty, failure, notice } from "../../ui/parts.js";
import { withCode } from "../pipeline/status.js";

/** Returns a link that runs a query, unless queries are off. @param {import("../../lib/address.js").Query} query */
export function exploreLink(query, text = "Explore") {
  return server.queries && h("a", { href: href(["explore"], query) }, text);
}

export function queriesOff() {
  const hint =
    "It was started with `--query-slots 0`, or by a program that embeds it. Use another console on the same log, or `millrace query`.";
  return h("div", { class: "card" }, empty("Queries are off in this console", withCode(hint)));
}

/** Shows an error. Its later lines may have a caret, which must stay below its place. @param {unknown} error */
export function queryFailure(error) {
  if (!(error instanceof ApiError && error.message.includes("\n"))) return failure(error);
  const [first, ...rest] = error.message.split("\n");
  return notice("bad", first, h("pre", { class: "excerpt", tabindex: 0 }, rest.join("\n")));
}

/** @param {string[]} notes */
export function noteList(notes) {
  /** Keeps each time on one line. @param {string} note */
  const parts = (note) =>
    note.split(/(\d{4}-[\d-]+T[\d:.]+Z)/).map((part, i) => (i % 2 ? h("time", null, part) : part));
  return notes.map((note) => h("small", { class: "muted note" }, parts(note)));
}
