// What the log's pages share: they refresh themselves, and say what a node that is gone has left out.

import { poll, url } from "../../lib/api.js";
import { h, patch } from "../../lib/dom.js";
import { failure, notice } from "../../ui/parts.js";

/**
 * Returns content below its warnings, and keeps it up to date. After an error it stays as it was last seen.
 * @param {import("../../lib/router.js").Page} page @param {string} address
 * @param {import("../../lib/dom.js").Child} content @param {(data: any) => void} update
 */
export function live(page, address, content, update, everyMs = 5000) {
  const warnings = h("div");
  const body = h("div", { class: "page listing" }, content);
  let loaded = false;
  /** @param {{missing?: string[]}} data */
  function onData(data) {
    loaded = true;
    body.hidden = false;
    patch(warnings, sentences("warn", data.missing));
    update(data);
  }
  /** @param {Error} error */
  function onError(error) {
    body.hidden = !loaded;
    patch(warnings, failure(error));
  }
  poll(address, page.signal, onData, { everyMs, onError });
  return [warnings, body];
}

/**
 * Returns the address of a group's resource. A browser would resolve the names "." and ".." in a path.
 * @param {string} name @param {string[]} [below] @param {import("../../lib/address.js").Query} [query]
 */
export function groupURL(name, below = [], query = {}) {
  return /^\.\.?$/.test(name)
    ? url(["groups", "-", ...below], { ...query, name })
    : url(["groups", name, ...below], query);
}

/** Returns the server's messages in one notice, if there are any. @param {"warn" | "bad"} tone @param {string[]} messages */
export function sentences(tone, messages = []) {
  return messages.length > 0 && notice(tone, messages.map((m) => `${m[0].toUpperCase()}${m.slice(1)}.`).join("\n"));
}

/** Adds up exactly. The sum is null if any term is unknown. @param {unknown[]} terms whole numbers */
export function sum(terms) {
  return terms.includes(null) ? null : terms.map((n) => BigInt(String(n))).reduce((a, b) => a + b, 0n);
}

/** Returns a - b exactly, or null if either is unknown. @param {unknown} a @param {unknown} b */
export function difference(a, b) {
  return a == null || b == null ? null : BigInt(String(a)) - BigInt(String(b));
}

/** @param {import("../../lib/dom.js").Child} label @param {boolean} checked @param {(checked: boolean) => void} onchange */
export function checkbox(label, checked, onchange) {
  const input = h("input", { type: "checkbox", checked, onchange: (event) => onchange(event.target.checked) });
  return h("label", { class: "check" }, input, label);
}
