// Builds elements. A string always becomes a text node, so nothing that a record holds can turn into markup.

/** @typedef {Node | string | number | false | null | undefined} Leaf */
/** @typedef {Leaf | Leaf[]} Child */
/** @typedef {Record<string, string | number | boolean | null | undefined | ((event: any) => unknown)>} Attributes */

/** The embeddings, overrides and isolates of Unicode's bidirectional algorithm. */
const REORDERING = /[\u202a-\u202e\u2066-\u2069]/g;

/**
 * Returns an HTML element.
 * @template {keyof HTMLElementTagNameMap} Tag
 * @param {Tag} tag @param {Attributes | null} [attributes] @param {Child[]} children
 */
export function h(tag, attributes, ...children) {
  return fill(set(document.createElement(tag), attributes), ...children);
}

/**
 * Returns an SVG element.
 * @template {keyof SVGElementTagNameMap} Tag
 * @param {Tag} tag @param {Attributes | null} [attributes] @param {Child[]} children
 */
export function svg(tag, attributes, ...children) {
  return fill(set(document.createElementNS("http://www.w3.org/2000/svg", tag), attributes), ...children);
}

/**
 * Sets the attributes that differ. A function under "onclick" listens to "click". Null removes an attribute,
 * and so does false, except for ARIA states.
 * @template {Element} E
 * @param {E} el @param {Attributes | null} [attributes]
 */
export function set(el, attributes) {
  for (const [name, value] of Object.entries(attributes ?? {})) {
    const flag = typeof value === "boolean" && !name.startsWith("aria-");
    if (typeof value === "function") el.addEventListener(name.slice(2), value);
    else if (flag) el.toggleAttribute(name, value);
    else if (value == null) el.removeAttribute(name);
    else if (el.getAttribute(name) !== String(value)) el.setAttribute(name, String(value));
  }
  return el;
}

/**
 * Replaces the children. False, null and undefined are left out.
 * @template {Element} E
 * @param {E} el @param {Child[]} children
 */
export function fill(el, ...children) {
  const present = children.flat().filter((child) => child != null && child !== false);
  el.replaceChildren(...present.map((child) => (child instanceof Node ? child : shown(el, String(child)))));
  return el;
}

/**
 * Changes the text, unless the reader has selected it.
 * @param {Element} el @param {string} text
 */
export function setText(el, text) {
  const next = shown(el, text);
  if (el.textContent !== next && !isSelected(el)) el.textContent = next;
}

/**
 * Spells out the characters that would reorder the rest of a line, as the commands do. Text to edit stays as it is.
 * @param {Element} el @param {string} text
 */
function shown(el, text) {
  return el.localName === "textarea" ? text : text.replace(REORDERING, (c) => `\\u${c.charCodeAt(0).toString(16)}`);
}

/**
 * Is fill for live content: it leaves equal or selected content alone, and keeps the focus inside el.
 * @param {Element} el @param {Child[]} children
 */
export function patch(el, ...children) {
  const next = fill(/** @type {Element} */ (el.cloneNode()), ...children);
  if (next.isEqualNode(el) || isSelected(el)) return;
  const controls = () => [...el.querySelectorAll("a"), ...el.querySelectorAll("button")];
  const focused = controls().findIndex((control) => control.matches(":focus"));
  el.replaceChildren(...next.childNodes);
  controls()[focused]?.focus({ preventScroll: true });
}

/**
 * Reports whether el holds the focus or selected text.
 * @param {Element} el
 */
export function inUse(el) {
  return el.contains(document.activeElement) || isSelected(el);
}

/**
 * Reports whether el holds selected text.
 * @param {Element} el
 */
export function isSelected(el) {
  return selected?.intersectsNode(el) ?? false;
}

/**
 * Asking for the selection forces a layout, which is too slow to do for each cell of a table.
 * @type {Range | undefined}
 */
let selected;
document.addEventListener("selectionchange", () => {
  const selection = getSelection();
  selected = selection && !selection.isCollapsed ? selection.getRangeAt(0) : undefined;
});

/**
 * Calls resized after el's size has changed. It waits a frame, so that resized may change the layout.
 * @param {Element} el @param {() => void} resized
 */
export function onResize(el, resized) {
  new ResizeObserver(() => requestAnimationFrame(resized)).observe(el);
}
