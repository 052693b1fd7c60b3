import { h } from "../lib/dom.js";
import { clip, integer } from "../lib/format.js";
import { layOut, stringify } from "../lib/json.js";

// Beyond these a browser takes noticeable time to lay out the text, or its coloured pieces.
const MAX_CHARACTERS = 200_000;
const MAX_COLOURED = 10_000;

/** Shows a value as indented JSON. @param {unknown} value */
export function jsonView(value) {
  return textView(stringify(value));
}

/** Shows text, indented and coloured if it is JSON. @param {string} text */
export function textView(text) {
  if (text.length > MAX_CHARACTERS) {
    const note = `The first ${integer(MAX_CHARACTERS)} of ${integer(text.length)} characters:\n`;
    return codeBlock([h("em", { class: "muted" }, note), clip(text, MAX_CHARACTERS)]);
  }
  if (!isJSON(text)) return codeBlock(text);
  const pieces = layOut(text);
  if (pieces.length > MAX_COLOURED) return codeBlock(pieces.map((piece) => piece.text).join(""));
  return codeBlock(pieces.map((piece) => (piece.kind ? h("span", { class: piece.kind }, piece.text) : piece.text)));
}

/** Returns a block of code that the keyboard can scroll. @param {import("../lib/dom.js").Child} content */
export function codeBlock(content) {
  return h("pre", { class: "code", tabindex: 0 }, content);
}

/** @param {string} text */
function isJSON(text) {
  try {
    JSON.parse(text);
    return true;
  } catch {
    return false;
  }
}
