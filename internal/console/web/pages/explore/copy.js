// Writes a query as a command.

import { shellWord } from "../../lib/quote.js";

/** @import { Parameters } from "../../lib/query.js" */

const SWITCHES = ["skip-errors", "records"];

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
