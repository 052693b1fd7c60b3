import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { directory, inspect, inspectVariant, millrace, open, start, until } from "./harness.js";

const CITIES = `pipeline: cities
options: {workers: 2}
sources:
  in: {topic: visits, schema: {city: string}}
operators:
  visits: {from: in, aggregate: {by: [city], compute: {n: count()}}}
sinks:
  out: {from: visits, topic: counts}
`;
const KEYS = 40;
const MARKUP = "<img src=x onerror=alert(1)>";

test("a pipeline that workers share", async (t) => {
  const node = await start(["server", "--data", directory()]);
  const brokers = ["--brokers", await node.printed(/listening on ([\d.:]+)/)];
  millrace(["topic", "create", "visits", "--partitions", "2", ...brokers]);
  const file = join(directory(), "cities.yaml");
  writeFileSync(file, CITIES);
  /** @param {string} name */
  const worker = (name) => start(["run", file, ...brokers, "--worker", name, "--session-timeout", "2m"]);
  const status = () => JSON.parse(millrace(["pipeline", "status", "cities", ...brokers, "-o", "json"]));
  const [a, b] = [await worker("a"), await worker("b")];
  await Promise.all([a, b].map((w) => w.printed(/(running) cities as/)));
  await until(() => status().shards.length === 2);
  const standby = await worker("c");
  const rows = Array.from({ length: KEYS }, (_, i) => JSON.stringify({ city: `${MARKUP}${i}` }));
  millrace(["produce", "visits", ...brokers], rows.join("\n"));
  const page = await open(t, standby.url, { allow: /status of (421|503)/ });

  await t.test("a standby draws the counters of all shards, and links to their workers", async () => {
    await until(async () => (await page.locator(".figures").getByText(`${KEYS} rows`).count()) === 2);
    await inspectVariant(page, "workers-graph");
    await page.getByRole("link", { name: "Workers" }).click();
    await page.getByText("8 of 16").first().waitFor();
    await inspect(page, "workers");
    await page.getByRole("link", { name: "b", exact: true }).first().click();
    await page.getByText("b, this one").first().waitFor();
    assert.equal(new URL(page.url()).origin, b.url);
  });

  await t.test("a look-up and the next page go to the owner", async () => {
    await page.goto(`${standby.url}/#/pipelines/cities?view=tables`);
    await page.getByRole("link", { name: /^Read them at/ }).waitFor();
    await page.getByRole("textbox", { name: "city" }).fill(`${MARKUP}7`);
    await page.keyboard.press("Enter");
    await page.getByRole("cell", { name: `${MARKUP}7` }).waitFor();
    assert.equal(await page.locator("main img").count(), 0);

    await page.getByRole("button", { name: "Browse all" }).click();
    const shown = async () =>
      Number((await page.getByText(/^(Page \d+: )?\d\d+ rows at/).innerText()).match(/(\d+) rows/)?.[1]);
    const first = await shown();
    const origin = new URL(page.url()).origin;
    await page.getByRole("button", { name: "Next" }).click();
    await page.waitForURL((url) => url.origin !== origin);
    assert.equal(first + (await shown()), KEYS);
  });

  await t.test("every console shows whom the others wait for", async () => {
    b.signal("SIGSTOP");
    // Without input the shards rest, and none waits.
    for (const partition of ["0", "1"]) millrace(["produce", "visits", "-p", partition, ...brokers], rows[0]);
    for (const [name, { url }] of Object.entries({ worker: a, node })) {
      await page.goto(`${url}/#/pipelines/cities?view=workers`);
      await page.getByText(/The others have waited .* for shard \d \(b\)/).waitFor();
      await page.getByText("holds up the others").waitFor();
      await inspectVariant(page, `waiting-${name}`);
    }
    b.signal("SIGCONT");
    await page.getByText("holds up the others").waitFor({ state: "hidden" });
  });
});
