import assert from "node:assert/strict";
import { test } from "node:test";
import { namesAt, sourcesAt, sourcesIn } from "../../../internal/console/web/pages/explore/names.js";

const vocabulary = { sources: ["orders", "order", "web-clicks", "shop:hours"], reserved: ["order", "end", "or"] };
const columns = ["city", "Unit price", "end", "user.id"].map((name) => ({ name, type: "string" }));

/** Returns the statement with each name that is offered at its "|". @param {string} marked */
function completed(marked) {
  const sql = marked.replace("|", "");
  const { from, to, names } = namesAt(sql, marked.indexOf("|"), vocabulary, columns);
  return names.map(({ text }) => sql.slice(0, from) + text + sql.slice(to)).join(" / ");
}

test("a name is offered as SQL writes it", () => {
  for (const [typed, expected] of [
    ["FROM or|", "FROM orders / FROM 'order'"],
    ["join cl| c", "join 'web-clicks' c"],
    ["FROM shop.h|", "FROM 'shop:hours'"],
    ["FROM 'sh|op' x", "FROM 'shop:hours' x"],
    ["SELECT c|i, n", "SELECT city, n / SELECT 'web-clicks', n"],
    ['sum("unit p|")', 'sum("Unit price")'],
    ["o.e|", 'o."end"'],
    ["'a' = us|", "'a' = user.id"],
  ])
    assert.equal(completed(typed), expected);
});

test("nothing is offered in text, in comments, or for what is complete", () => {
  for (const typed of ["x = 'ci|'", "-- ci|", "FROM 'shop:hours'|", "FROM 'order' |", "city|", "a or|", "x = |", "1.|"])
    assert.equal(completed(typed), "", typed);
});

test("a statement's sources are found in each spelling", () => {
  assert.deepEqual(sourcesIn(`FROM Orders, shop."hours"`, vocabulary.sources), ["orders", "shop:hours"]);
});

test("an alias has only the columns of its source", () => {
  for (const [typed, expected] of [
    ["SELECT h.| FROM orders o JOIN 'shop:hours' AS h", "shop:hours"],
    ["FROM orders o JOIN 'shop:hours' h ON o.ci|", "orders"],
    ["FROM orders JOIN 'shop:hours' h ON orders.|", "orders"],
    ["SELECT user.| FROM orders o JOIN 'shop:hours' h", "orders,shop:hours"],
  ])
    assert.equal(sourcesAt(typed.replace("|", ""), typed.indexOf("|"), vocabulary.sources).join(), expected, typed);
});
