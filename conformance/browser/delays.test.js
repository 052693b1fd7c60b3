// Results that wait for a partition, on the pipeline's page and in `pipeline status`.

import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { directory, inspect, millrace, open, start } from "./harness.js";

const FILE = `
pipeline: shop
sources:
  clicks: {topic: clicks, schema: {at: timestamp(s)}, event_time: {field: at, idle: 10m}}
operators:
  counts: {from: clicks, aggregate: {window: {tumbling: 10s}, compute: {n: count()}}}
sinks:
  out: {from: counts, topic: counts}`;

test("a quiet partition is named, and is no problem of health", async (t) => {
  const node = await start(["server", "--data", directory(), "--sync", "os"]);
  const brokers = ["--brokers", await node.printed(/listening on ([\d.:]+)/)];
  const now = Math.floor(Date.now() / 1000);
  millrace(["topic", "create", "clicks", "--partitions", "12", ...brokers]);
  millrace(["produce", "clicks", ...brokers], `{"at":${now - 60}}\n{"at":${now}}\n`);
  const dir = directory();
  writeFileSync(join(dir, "shop.yaml"), FILE);
  const worker = await start(["run", "shop.yaml", ...brokers], dir);
  const held = /esults of counts have waited \w+ for partition clicks\/\d+ .*event_time.idle/;
  for (const [name, { link }] of Object.entries({ node, worker })) {
    const page = await open(t, link);
    await page.getByRole("navigation").first().waitFor();
    await page.evaluate("location.hash = '#/pipelines/shop'");
    await page.getByText(held).waitFor();
    await inspect(page, `delays-${name}`);
    assert.deepEqual((await page.evaluate("fetch('/v1/health').then((r) => r.json())")).problems, []);
  }
  const status = ["pipeline", "status", "shop", ...brokers];
  assert.match(millrace(status), held);
  assert.equal(JSON.parse(millrace([...status, "-o", "json"])).delays[0].cause, "quiet");
});
