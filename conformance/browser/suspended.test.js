// Suspended tables on the Health page. The answer is given, since a real one takes a database.

import assert from "node:assert/strict";
import { test } from "node:test";
import { directory, inspect, open, start } from "./harness.js";

test("each suspended table has its own remedy", async (t) => {
  const node = await start(["server", "--data", directory(), "--sync", "os"]);
  const page = await open(t, node.url);
  const statements = ['GRANT SELECT ON "a: <b>" TO me;', "DROP INDEX `mine` ON `t`;"];
  const fixes = [statements[0], `run this in the target: ${statements[1]}`, "rename the table"];
  const tables = fixes.map((fix, i) => ({ node: "sink.copy", table: `public.t${i}`, reason: "it is refused", fix }));
  const since = new Date().toISOString();
  const problem = { severity: "warning", title: "Suspended", advice: "Restart.", link: "#/pipelines", since, tables };
  const json = { checked: since, problems: [problem], paused: [], losses: [], unchecked: [], nodes: {}, pipelines: {} };
  await page.route("**/v1/health", (route) => route.fulfill({ json }));
  await page.getByText("rename the table").waitFor();
  assert.deepEqual(await page.locator(".problem pre").allInnerTexts(), statements);
  await inspect(page, "health-suspended");
  await page.locator(".problem pre").last().click();
  assert.equal(await page.evaluate(() => String(getSelection()).trim()), statements[1]);
});
