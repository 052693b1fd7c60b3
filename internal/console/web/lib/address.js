// Builds and reads addresses. Names of topics, groups and users can hold any character, so paths are lists.

/** @typedef {Record<string, {toString(): string} | null | undefined>} Query null and "" are left out */

/** @param {(string | number)[]} path @param {Query} [query] */
export function encode(path, query = {}) {
  const pairs = Object.entries(query).flatMap(([key, value]) =>
    value == null || value === "" ? [] : [[key, String(value)]],
  );
  return path.map(encodeURIComponent).join("/") + (pairs.length ? `?${new URLSearchParams(pairs)}` : "");
}

/** Reads a fragment such as "#/topics/orders?offset=3". @param {string} fragment */
export function decode(fragment) {
  const [path, ...query] = fragment.replace(/^#/, "").split("?");
  return { path: path.split("/").filter(Boolean).map(decodeSegment), query: new URLSearchParams(query.join("?")) };
}

/**
 * Returns the parameters of a pattern such as "topics/:name", or null if the path does not match.
 * @param {string} pattern @param {string[]} path
 * @returns {Record<string, string> | null}
 */
export function match(pattern, path) {
  const parts = pattern.split("/").filter(Boolean);
  if (parts.length !== path.length || parts.some((part, i) => part[0] !== ":" && part !== path[i])) return null;
  return Object.fromEntries(parts.flatMap((part, i) => (part[0] === ":" ? [[part.slice(1), path[i]]] : [])));
}

/** @param {string} segment */
function decodeSegment(segment) {
  try {
    return decodeURIComponent(segment);
  } catch {
    return segment; // a stray % that was typed into the address bar
  }
}
