// Finds the names that can continue what is typed in SQL.

/** @typedef {{name: string, kind: string, text: string}} Name text is how SQL writes it */
/** @typedef {{sources: string[], reserved: string[]}} Vocabulary as /v1/query/names gives it */

/** Comments and whole texts in quotes. An open quote stays, since a name may be typed in it. */
const CLOSED = /--[^\n]*|\/\*.*?(\*\/|$)|'[^']*'|"[^"]*"/gs;
const SOURCE = /(?<=\b(?:from|join)\s+|\b(?:tumble|hop)\(\s*)['"]?[\w.:-]*$/i;
const ALIASED = /\b(?:from|join)\s+([\w.:'"-]+)(?=\s+(?:as\s+)?(?!(?:on|join|where|using)\b)(\w+)|)/gi;
const WORD = /"[^"]*$|[\p{L}\d_]*$/u;

/** Returns the sources that a statement names. @param {string} sql @param {string[]} sources */
export function sourcesIn(sql, sources) {
  const words = new Set(
    sql
      .toLowerCase()
      .replaceAll('"', "")
      .match(/[\w.:-]+/g),
  );
  return sources.filter((name) => [name, name.replace(":", ".")].some((form) => words.has(form.toLowerCase())));
}

/**
 * Returns the sources whose columns fit at the caret: behind an alias and its dot only that one's, and otherwise all.
 * @param {string} sql @param {number} caret @param {string[]} sources
 */
export function sourcesAt(sql, caret, sources) {
  const qualifier = sql.slice(0, caret).match(/(\w+)\.(?:"[^"]*|[\p{L}\d_]*)$/u)?.[1];
  for (const [, source, alias] of sql.matchAll(ALIASED)) {
    if ((alias ?? source).toLowerCase() === qualifier?.toLowerCase()) return sourcesIn(source, sources);
  }
  return sourcesIn(sql, sources);
}

/**
 * Returns the names that fit the word before the caret, the best first, and the part of sql that one replaces.
 * @param {string} sql @param {number} caret @param {Vocabulary} vocabulary
 * @param {import("../pipeline/model.js").Field[]} columns @param {boolean} asked offer names before a word has begun
 * @returns {{from: number, to: number, names: Name[]}}
 */
export function namesAt(sql, caret, { sources, reserved }, columns, asked = false) {
  const before = sql.slice(0, caret).replace(CLOSED, (text) => ")".repeat(text.length));
  const source = before.match(SOURCE);
  const [typed] = source ?? before.match(WORD) ?? [""];
  const from = caret - typed.length;
  const quote = typed.match(/^['"]/)?.[0] ?? "";
  const rest = sql.slice(caret).match(quote ? `^[\\w.:-]*${quote}?` : /^[\p{L}\d_]*/u)?.[0] ?? "";
  const word = typed.slice(quote.length).toLowerCase();
  const qualified = /(\p{L}[\d_]*|\))\.$/u.test(before.slice(0, from));
  const inText = !source && isOpen(sql.slice(0, from));
  const begun = source || qualified || asked || typed;
  if (inText || !begun || /^\d/.test(typed) || (!source && reserved.includes(typed.toLowerCase())))
    return { from, to: caret, names: [] };
  /** @param {string} name */
  const isBare = (name) => /^[a-z_][a-z\d_]*$/.test(name) && !reserved.includes(name);
  /** @param {string} part */
  const identifier = (part) => (isBare(part) ? part : `"${part.replaceAll('"', '""')}"`);
  const all = [
    ...(source ? [] : columns).map(({ name, type }) => ({
      name,
      kind: type.replace("|null", ""),
      text: name.split(".").map(identifier).join("."),
    })),
    ...(qualified && !source ? [] : sources).map((name) => ({
      name,
      kind: name.includes(":") ? "results" : "topic",
      text: isBare(name) ? name : `'${name}'`,
    })),
  ];
  /** Is 0 for the start of a name, and above that for the start of a later part. @param {Name} candidate */
  const place = ({ name }) =>
    `.${name}`
      .toLowerCase()
      .replace(/[:_-]/g, ".")
      .indexOf(`.${word.replace(/[:_-]/g, ".")}`);
  const fitting = [...new Map(all.map((name) => [name.text, name])).values()].filter((name) => place(name) >= 0);
  const names = fitting.filter(({ text }) => text !== typed + rest);
  /** @param {Name} candidate */
  const rank = (candidate) => (candidate.name.toLowerCase().startsWith(word) ? -1 : Math.sign(place(candidate)));
  return { from, to: caret + rest.length, names: names.sort((a, b) => rank(a) - rank(b)) };
}

/** Reports whether SQL ends within a comment or a text. @param {string} sql */
function isOpen(sql) {
  const bare = `${sql}x`.replace(CLOSED, "");
  return bare.includes("'") || !bare.endsWith("x");
}
