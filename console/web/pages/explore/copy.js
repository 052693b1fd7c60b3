// Writes a query as a command, and as a chart of a pipeline file.

import { shellWord, yamlText } from "../../lib/quote.js";
import { isNumber } from "../../lib/series.js";

/** @import { Answer, Parameters } from "../../lib/query.js" */

const STRING = /"(?:\\.|[^"\\])*"|'(?:\\.|[^'\\])*'|`[^`]*`/gs;
const NAMED = /^(?:"([^"]+)"|([\p{L}_][\p{L}\d_. -]*?))\s*:\s*(.*)$/su;
const SWITCHES = ["skip-errors", "records"];
const MAX_CHART_ROWS = 1000;

/** @param {Parameters} query */
export function asCommand({ sql, source = sql, ...flags }) {
  const words = Object.entries(flags).flatMap(([name, value]) => {
    if (!SWITCHES.includes(name)) return [`--${name}`, value];
    return value === "true" ? `--${name}` : `--${name}=${value}`;
  });
  if (sql ? /'[\w-]*\.[\w.-]*'/.test(sql) : source.includes(".")) words.push("--topic"); // it could be taken for a file
  const args = source.startsWith("-") ? [...words, "--", source] : [source, ...words];
  return `millrace query ${args.map(shellWord).join(" ")}`;
}

/**
 * Returns the YAML of a chart. A comment names the parameters that the chart cannot have.
 * @param {Parameters} query of a pipeline's sink @param {Pick<Answer, "columns"> & Partial<Answer>} answer
 * @param {import("../../lib/series.js").Axes} [axes] what the page draws
 */
export function asChart({ source = "sql", sql, ...query }, { columns, rows }, axes) {
  if (/[:(]/.test(query.by ?? "")) throw new Error("A chart groups only by columns. Compute this one in the pipeline.");
  const groups = Boolean(query.by || query.window || query.compute);
  const oneRow = (sql ? !axes && rows?.length === 1 : groups && !query.by && !query.window) && columns.every(isNumber);
  const show = oneRow ? "number" : !axes ? "table" : axes.x ? "line" : "bar";
  const ranked = !sql && (show === "bar" || show === "table");
  const sink = source.slice(source.indexOf(":") + 1);
  /** Returns a parameter that the chart has a key for. @param {string} name */
  function take(name) {
    const value = query[name] ?? "";
    delete query[name];
    return value;
  }
  // A line has its own order, and its limit keeps the newest rows.
  const newestFirst = show === "line" && take("order") === `${axes?.x} desc`;
  const selectsColumns = items(query.select ?? "").every((item) => /^[\w.]+$/.test(item));
  const selected = selectsColumns ? items(take("select")) : [];
  const keys = {
    from: !sql && yamlText(sink),
    sql: sql && statement(sql),
    show,
    y: list(axes?.y ?? selected),
    by: list(groups ? items(take("by")).filter((name) => name !== axes?.x) : (axes?.by ?? [])),
    last: /^-\w+$/.test(query.from) && take("from").slice(1),
    time: query.time && yamlText(take("time")),
    where: query.where && expression(take("where")),
    window: query.window && yamlText(take("window")),
    compute:
      groups &&
      `{${items(take("compute") || "count: count()")
        .map(computed)
        .join(", ")}}`,
    having: query.having && expression(take("having")),
    order: ranked && list(items(take("order"))),
    limit: (ranked || newestFirst) && Number(query.limit) <= MAX_CHART_ROWS && Number(take("limit")),
  };
  const name = [axes?.y[0] ?? (oneRow ? columns[0].name : sink), show]
    .join("_")
    .replace(/\W+/g, "_")
    .replace(/^[\d_]+/, "");
  const lines = Object.entries(keys).flatMap(([key, value]) => (value ? `    ${key}: ${value}\n` : []));
  const rest = Object.keys(query).join(", ");
  return `charts:\n  ${name}:\n${lines.join("")}${rest && `    # Left out, since this chart cannot have it: ${rest}\n`}`;
}

/** Splits a list at the commas outside brackets and strings. @param {string} text */
function items(text) {
  const bare = `${text.replace(STRING, (s) => " ".repeat(s.length))},`;
  const found = [];
  for (let [i, start, depth] = [0, 0, 0]; i < bare.length; i++) {
    depth += Number("([{".includes(bare[i])) - Number(")]}".includes(bare[i]));
    if (bare[i] !== "," || depth > 0) continue;
    found.push(text.slice(start, i).trim());
    start = i + 1;
  }
  return found.filter(Boolean);
}

/** @param {string[]} names */
function list(names) {
  return names.length > 0 && `[${names.map(yamlText).join(", ")}]`;
}

/** An expression without a name is named by its text, as in a query. @param {string} item */
function computed(item) {
  const [, quoted, name, text = item] = item.match(NAMED) ?? [];
  return `${yamlText(quoted ?? name ?? item)}: ${expression(text)}`;
}

/** Returns SQL as YAML in which nothing is an environment variable. It keeps the lines if it can. @param {string} sql */
function statement(sql) {
  const text = sql.trim().replace(/\$(\{[A-Za-z_]\w*(:[^{}]*)?\})/g, (_, braces) => `\${${braces}}`);
  const lines = text.split(/\r?\n/);
  if (/[\p{C}\u2028\u2029]/u.test(lines.join(""))) return yamlText(text);
  return ["|", ...lines].join("\n      ");
}

/** Escapes what is text in a query, but would be an environment variable in a file. @param {string} text */
function expression(text) {
  /** @param {string} s */
  const escaped = (s) => (s[0] === "`" ? JSON.stringify(s.slice(1, -1)) : s).replaceAll("${", String.raw`\x24{`);
  return yamlText(text.replace(STRING, (s) => (s.includes("${") ? escaped(s) : s)));
}
