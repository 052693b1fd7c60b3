// The small parts that pages are made of.

import { ApiError } from "../lib/api.js";
import { h, patch, svg } from "../lib/dom.js";
import { NONE } from "../lib/format.js";

/** @import { Child } from "../lib/dom.js" */
/** @typedef {"ok" | "warn" | "bad" | "info" | "idle"} Tone each has a colour and a shape */

const RING = "M8 2a6 6 0 1 0 0 12A6 6 0 0 0 8 2z";
const ICONS = {
  ok: "M3 8.5l3.2 3.2L13 4.5",
  warn: "M8 2l6.5 11.5h-13zM8 6.5v2.7M8 11.4v.1",
  bad: `${RING}M6 6l4 4M10 6l-4 4`,
  info: `${RING}M8 7.5V11M8 5v.1`,
  idle: `${RING}M5.5 8h5`,
  paused: "M5.5 3.5v9M10.5 3.5v9",
  close: "M4 4l8 8M12 4l-8 8",
  next: "M6 3.5L10.5 8 6 12.5",
  previous: "M10 3.5L5.5 8l4.5 4.5",
  plus: "M3 8h10M8 3v10",
  minus: "M3 8h10",
  fit: "M2 6V2h4M10 2h4v4M14 10v4h-4M6 14H2v-4",
  source: "M6 3H2v10h4M6 8h8M11 5l3 3-3 3",
  operator: `${RING}M8 2v12M2.8 5l10.4 6M2.8 11l10.4-6`,
  sink: "M10 3h4v10h-4M2 8h8M7 5l3 3-3 3",
};

/** @param {keyof typeof ICONS} name */
export function icon(name) {
  return svg(
    "svg",
    { class: "icon", viewBox: "0 0 16 16", width: 14, height: 14, "aria-hidden": true },
    svg("path", { d: ICONS[name] }),
  );
}

/**
 * Returns the head of a page, and names the browser's tab after it.
 * @param {{title: string, crumbs?: string[][], about?: Child, badges?: Child, actions?: Child}} parts a crumb is [text, href]
 */
export function header({ title, crumbs = [], about, badges, actions }) {
  document.title = `${title} · Millrace`;
  const trail = crumbs.map(([text, href]) => h("span", { class: "crumb" }, h("a", { href }, text)));
  return h(
    "div",
    { class: "page-head" },
    h("div", { class: "page-title" }, trail, h("h1", null, title), badges),
    actions && h("div", { class: "toolbar" }, actions),
    about && h("p", { class: "muted" }, about),
  );
}

/** @param {string} title @param {Child[]} children */
export function section(title, ...children) {
  return h("section", { class: "section" }, h("h2", null, title), ...children);
}

/**
 * Returns links to the views of a page.
 * @param {string} label @param {[text: Child, href: string, current: boolean][]} items
 */
export function tabs(label, items) {
  const links = items.map(([text, href, current]) => h("a", { href, "aria-current": current ? "page" : null }, text));
  return h("nav", { class: "tabs", "aria-label": label }, links);
}

/** @param {string} text @param {Tone} [tone] without one the badge is a plain tag @param {keyof typeof ICONS} [shape] */
export function badge(text, tone, shape = tone) {
  return h("span", { class: `badge ${tone ?? "idle"}` }, shape && icon(shape), text);
}

/** @param {Tone} tone @param {Child[]} children */
export function notice(tone, ...children) {
  return h(
    "div",
    { class: `notice ${tone}`, role: tone === "bad" ? "alert" : "status" },
    icon(tone),
    h("div", null, ...children),
  );
}

/** Stands where there is nothing to show. @param {string} title @param {Child[]} hint what to do about it */
export function empty(title, ...hint) {
  const waves = svg("path", { d: "M2 6q5-6 11 0t11 0 11 0 11 0M2 15q5-6 11 0t11 0 11 0 11 0" });
  return h(
    "div",
    { class: "empty" },
    svg("svg", { class: "icon", width: 48, height: 21, "aria-hidden": true }, waves),
    h("strong", null, title),
    hint.length > 0 && h("p", null, ...hint),
  );
}

/** Shows an error. A fault in the console's own code also goes to the browser's log. @param {unknown} error */
export function failure(error) {
  if (error instanceof TypeError || error instanceof ReferenceError) reportError(error);
  const expected = error instanceof ApiError && [403, 404].includes(error.status);
  return notice(expected ? "warn" : "bad", error instanceof Error ? error.message : String(error));
}

/** @param {string} label @param {HTMLElement} input @param {Child} [hint] */
export function field(label, input, hint) {
  return h("label", { class: "field" }, h("span", null, label), input, hint && h("small", null, hint));
}

/**
 * @param {(string | string[])[]} options each a value, or [value, text]
 * @param {string | null} [value] @param {(value: string) => void} [onchange]
 */
export function select(options, value, onchange) {
  const pairs = options.map((option) => (typeof option === "string" ? [option, option] : option));
  const el = h(
    "select",
    null,
    pairs.map(([v, text]) => h("option", { value: v, selected: v === value }, text)),
  );
  el.addEventListener("change", () => onchange?.(el.value));
  return el;
}

/** @param {Child} text @param {() => unknown} onclick @param {"primary" | "danger"} [kind] */
export function button(text, onclick, kind) {
  return h("button", { type: "button", class: kind, onclick }, text);
}

/** @param {keyof typeof ICONS} name @param {string} label @param {() => unknown} onclick */
export function iconButton(name, label, onclick) {
  return h("button", { type: "button", class: "quiet", "aria-label": label, title: label, onclick }, icon(name));
}

/**
 * Figures is a strip of labelled values that change in place.
 * @template [T=any]
 */
export class Figures {
  #figures;

  /** @param {[label: string, value: (data: T) => Child][]} figures */
  constructor(figures) {
    this.#figures = figures.map(([label, value]) => ({ label, value, el: h("dd", null, NONE) }));
    this.el = h(
      "dl",
      { class: "figures" },
      this.#figures.map(({ label, el }) => h("div", null, h("dt", null, label), el)),
    );
  }

  /** @param {T} data */
  update(data) {
    for (const { el, value } of this.#figures) patch(el, value(data));
  }
}
