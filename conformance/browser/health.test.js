// The first page, and pipelines as the log knows them.

import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { directory, inspect, inspectVariant, millrace, onScreen, open, SCREENS, start } from "./harness.js";

const MARKUP = "<img src=x onerror=alert(1)>";

test("someone on call", async (t) => {
  const node = await start(["server", "--data", directory(), "--sync", "os"]);
  const brokers = ["--brokers", await node.printed(/listening on ([\d.:]+)/)];
  /** @param {string} name */
  async function run(name) {
    const file = join(directory(), `${name}.yaml`);
    const source = `in: {topic: ${name}-in, schema: {n: int64}}`;
    writeFileSync(file, `{pipeline: ${name}, sources: {${source}}, sinks: {out: {from: in, topic: ${name}-out}}}`);
    millrace(["produce", `${name}-in`, ...brokers], '{"n":1}\n');
    const worker = await start(["run", file, ...brokers, "--worker", `${name}-1`]);
    await worker.printed(/(running) /);
    return worker;
  }
  const [orders, billing] = await Promise.all(["orders", "billing", "audit"].map(run));
  const page = await open(t, node.url, { allow: /net::ERR_|status of 503/ });
  /** @param {string | RegExp} text */
  const see = (text) => page.getByText(text).first().waitFor();

  await t.test("is told that nothing is broken", async () => {
    await page.getByRole("heading", { name: "Nothing is broken", exact: true }).waitFor();
    await see("3 running");
    await inspectVariant(page, "health-ok");
  });

  await t.test("pauses a pipeline with the keyboard, and finds its worker's console", async () => {
    await billing.stop(); // its session expires meanwhile
    millrace(["produce", "audit-in", ...brokers], JSON.stringify({ n: MARKUP }));
    await page.goto(`${node.url}/#/pipelines/orders`);
    const link = page.locator(".notice").getByRole("link", { name: "worker orders-1" });
    assert.equal(await link.getAttribute("href"), `${orders.url}/#/pipelines/orders`);
    await page.getByRole("button", { name: "Pause pipeline…" }).press("Enter");
    await page.keyboard.type(MARKUP);
    await inspectVariant(page, "pause");
    await page.keyboard.press("Enter");
    await page.locator(".page-title").getByText("paused").waitFor();
    assert.equal(await page.locator(":focus").innerText(), "Resume pipeline…");
    await inspectVariant(page, "paused");
  });

  await t.test("sees what has failed, what is lost and who has paused what", async () => {
    await page.getByRole("link", { name: "Health" }).click();
    await see("Pipeline audit has failed");
    await see("Pipeline billing is lost");
    assert.match(await page.locator(".problem").first().innerText(), /audit.*Since.*Cause.*<img.*What to do/s);
    assert.match(await page.locator(".paused").innerText(), /orders.*by User:ANONYMOUS.*<img/s);
    assert.equal(await page.locator("main img").count(), 0);
    await inspect(page, "health");
    const since = await page.locator(".problem time").allInnerTexts();
    await page.reload();
    await see("2 problems");
    assert.deepEqual(await page.locator(".problem time").allInnerTexts(), since);
    await page.getByRole("link", { name: "Pipeline audit has failed" }).click();
    await page
      .getByRole("alert")
      .filter({ hasText: /The pipeline failed at .*<img/s })
      .waitFor();
    await inspectVariant(page, "remote-failed");
  });

  await t.test("has the same list at a worker's console, also on a phone", async () => {
    await page.goto(`${orders.url}/#/pipelines`);
    for (const [name, state] of Object.entries({ orders: "paused", billing: "lost", audit: "failed" }))
      await page.getByRole("row", { name }).getByText(state, { exact: true }).waitFor();
    await inspectVariant(page, "pipelines-of-the-log");
    await page.setViewportSize(SCREENS.narrow);
    for (const title of ["Status", "Lag", "Errors"]) await onScreen(page.locator(`[data-title="${title}"]`).first());
    await page.setViewportSize(SCREENS.wide);
  });

  await t.test("resumes it", async () => {
    await page.getByRole("link", { name: "Health" }).click();
    await page.getByRole("button", { name: "Resume orders" }).click();
    await page.getByRole("dialog").getByRole("button", { name: "Resume" }).click();
    await see("1 running");
  });

  await t.test("sees rows that were late, and the row that has caused it", async () => {
    const file = join(directory(), "views.yaml");
    const source = "{topic: views, schema: {at: timestamp}, event_time: {field: at, out_of_order: 0s}}";
    const counts = "{from: views, aggregate: {window: {tumbling: 1m}, compute: {n: count()}}}";
    const sinks = "{out: {from: counts, topic: counts}}";
    writeFileSync(
      file,
      `pipeline: views\nsources: {views: ${source}}\noperators: {counts: ${counts}}\nsinks: ${sinks}`,
    );
    millrace(["topic", "create", "views", "--partitions", "1", ...brokers]);
    const rows = ["04", "03", "03", "03"].map((month) => JSON.stringify({ at: `2026-${month}-01T09:00:00Z` }));
    millrace(["produce", "views", ...brokers], rows.join("\n"));
    await start(["run", file, ...brokers]);
    await page.getByRole("link", { name: "The results of pipeline views lack late rows" }).waitFor();
    await inspectVariant(page, "health-late");
    await page.getByRole("link", { name: "The results of pipeline views lack late rows" }).click();
    await see(/Source views: the results lack 3 rows: .*row views\/0:0, dated 2026-04-01/);
    await inspect(page, "remote-late");
    await page.getByRole("link", { name: "Health" }).click();
  });

  await t.test("is never left with an old verdict", async () => {
    await node.stop();
    await see("The brokers do not answer");
    await inspectVariant(page, "health-no-brokers");
    await orders.stop();
    await see("The status is unknown");
  });
});
