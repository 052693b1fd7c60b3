import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { test } from "node:test";
import { shellWord, yamlText } from "../../../console/web/lib/quote.js";
import { asChart, asCommand } from "../../../console/web/pages/explore/copy.js";

test("a shell reads each word back", () => {
  const words = ["", "-1h", "a b", "it's", "$HOME", "`echo`", "*", "~", "#", "{a,b}", "a\n", "\\", "é"];
  const printed = execFileSync("sh", ["-c", `printf '%s|' ${words.map(shellWord).join(" ")}`], { encoding: "utf8" });
  assert.equal(printed, `${words.join("|")}|`);
  assert.equal(asCommand({ source: "-t", records: "true", by: "a, b" }), "millrace query --records --by 'a, b' -- -t");
});

test("YAML is quoted unless it can only be text", () => {
  const texts = ["sum(a)", "a desc", "null", "12", "a, b", "a: b", "it's #1", "a ", "a\nb\u0085"];
  assert.equal(texts.map(yamlText).join(" "), `sum(a) a desc 'null' '12' 'a, b' 'a: b' 'it''s #1' 'a ' "a\\nb\\u0085"`);
});

test("a chart has what it can of a query, and names the rest", () => {
  const answer = { columns: [{ name: "count", type: "int64" }] };
  const query = { source: "p:s", from: "-1d", to: "-1h", by: "window_start, city", limit: "5" };
  const line = `charts:
  count_line:
    from: s
    show: line
    y: [count]
    by: [city]
    last: 1d
    compute: {count: count()}
    # Left out, since this chart cannot have it: to, limit
`;
  assert.equal(asChart(query, answer, { x: "window_start", y: ["count"], by: ["city"] }), line);
  assert.match(asChart({ source: "p:s", compute: "count: count()" }, answer), /show: number/);
  assert.match(asChart({ source: "p:s", select: "a,b", limit: "5" }, answer), /table\s+y: \[a, b\]\s+limit: 5\n$/);
});
