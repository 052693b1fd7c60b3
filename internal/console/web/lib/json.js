// JSON that keeps every digit. JSON.parse rounds an int64 above 2^53, and turns the decimal 49.90 into 49.9.

const STRING = String.raw`"[^"\\]*(?:\\.[^"\\]*)*"`;
const LITERAL = new RegExp(String.raw`${STRING}|-?\d+(?:\.\d+)?(?:[eE][+-]?\d+)?`, "g");
const TOKEN = new RegExp(String.raw`${STRING}|\{\s*\}|\[\s*\]|[{}[\],:]|[^\s{}[\],:"]+`, "g");

// Marks a number on its way through the built-in parser and printer. It is random, so that no record can hold it.
const MARK = `exact-${crypto.getRandomValues(new Uint32Array(4)).join("-")}:`;
const MARKED = new RegExp(`"${MARK}([^"]+)"`, "g");

// Deeper levels are not indented further, or the layout of [[[[… would be quadratic in size.
const MAX_INDENT = 20;

/** Exact is a number that a double would print differently. It prints as written, and computes as a double. */
export class Exact {
  /** @param {string} literal */
  constructor(literal) {
    this.literal = literal;
  }
  toString() {
    return this.literal;
  }
  valueOf() {
    return Number(this.literal);
  }
}

/** @typedef {number | Exact} Numeric */

/** @param {unknown} value @returns {value is Numeric} */
export function isNumeric(value) {
  return typeof value === "number" || value instanceof Exact;
}

/** @param {string} text @returns {any} */
export function parse(text) {
  const marked = text.replace(LITERAL, (s) => (s[0] === '"' || String(Number(s)) === s ? s : `"${MARK}${s}"`));
  if (marked.length === text.length) return JSON.parse(text);
  return JSON.parse(marked, (_, v) =>
    typeof v === "string" && v.startsWith(MARK) ? new Exact(v.slice(MARK.length)) : v,
  );
}

/**
 * Returns JSON in which an Exact or a BigInt is a number.
 * @param {unknown} value
 */
export function stringify(value) {
  const text = JSON.stringify(value ?? null, (_, v) =>
    v instanceof Exact || typeof v === "bigint" ? `${MARK}${v}` : v,
  );
  return text.replace(MARKED, "$1");
}

/**
 * Indents valid JSON. It works on the text, so the order of keys, repeated keys and numbers stay as they are.
 * @param {string} text
 * @returns {{text: string, kind?: "key" | "string" | "literal"}[]}
 */
export function layOut(text) {
  let depth = 0;
  const line = () => `\n${"  ".repeat(Math.min(depth, MAX_INDENT))}`;
  return (text.match(TOKEN) ?? []).map((token, i, tokens) => {
    const opens = token === "{" || token === "[";
    const closes = token === "}" || token === "]";
    depth += Number(opens) - Number(closes);
    if (opens || token === ",") return { text: token + line() };
    if (closes) return { text: line() + token };
    if (token === ":") return { text: ": " };
    if (token[0] === '"') return { text: token, kind: tokens[i + 1] === ":" ? "key" : "string" };
    return "{[".includes(token[0]) ? { text: token.replace(/\s/g, "") } : { text: token, kind: "literal" };
  });
}
