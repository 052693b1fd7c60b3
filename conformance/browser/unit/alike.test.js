import assert from "node:assert/strict";
import { test } from "node:test";
import { groupAlike } from "../../../console/web/lib/alike.js";

test("errors are equal if only their values differ", () => {
  const causes = [
    'byte 12: field price: "a \\" b" is not a number',
    'byte 7: field price: "three" is not a number',
    'byte 7: field price2: "three" is not a number',
    'column "a" is not in the batch',
    'column "b" is not in the batch',
  ];
  const rows = [...causes.map((cause) => ({ node: "in", cause })), { node: "other", cause: causes[0] }];
  const groups = groupAlike(rows);
  assert.deepEqual(
    groups.map(({ alike }) => alike.length),
    [2, 1, 1, 1, 1],
  );
  assert.equal(groups[0].cause, causes[0]);
});
