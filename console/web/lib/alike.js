// Groups errors that differ only in the values that they quote.

// A text after "field", "column" or "in" is a name or an expression, and tells errors apart.
const VALUE = /(\b(?:field|column|in) "(?:[^"\\]|\\.)*")|"(?:[^"\\]|\\.)*"|'[^']*'|-?\b\d[\d.]*(?:e[+-]?\d+)?/g;

/**
 * Returns a group for each node and kind of cause, in the order of their first rows. A group has the fields of its
 * first row.
 * @template {{node: string, cause: string}} T
 * @param {T[]} rows @returns {(T & {alike: T[]})[]}
 */
export function groupAlike(rows) {
  /** @type {Map<string, T & {alike: T[]}>} */
  const groups = new Map();
  for (const row of rows) {
    const key = `${row.node} ${row.cause.replace(VALUE, (_, name) => name ?? "_")}`;
    const group = groups.get(key) ?? { ...row, alike: [] };
    group.alike.push(row);
    groups.set(key, group);
  }
  return [...groups.values()];
}
