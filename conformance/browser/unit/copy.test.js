import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { test } from "node:test";
import { shellWord, yamlText } from "../../../internal/console/web/lib/quote.js";
import { asCommand } from "../../../internal/console/web/pages/explore/copy.js";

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
