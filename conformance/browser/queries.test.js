// Explore, the dashboard, and pages of other origins that ask queries.

import assert from "node:assert/strict";
import { once } from "node:events";
import { appendFileSync, copyFileSync, readFileSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { join } from "node:path";
import { after, test } from "node:test";
import { directory, inspect, inspectVariant, millrace, open, shell, start, until } from "./harness.js";

/** @import { Page } from "playwright-core" */

/** It means something to HTML, a shell, YAML, a list and a pipeline file. */
const ODD = `<img src=x> it's "$(echo)", #1: \${HOME} \\`;
const EXPECTED = /net::ERR_|status of (400|404|422|503)|CORS policy/; // browsers log each failed request

/** Serves an empty page, and returns its origin. */
async function site() {
  const server = createServer((_, response) => response.end()).listen(0, "127.0.0.1");
  after(() => server.close().closeAllConnections());
  await once(server, "listening");
  return `http://127.0.0.1:${/** @type {import("node:net").AddressInfo} */ (server.address()).port}`;
}

/** @param {Page} page @param {string} name */
const tile = (page, name) => page.getByRole("group", { name, exact: true });
/** @param {Page} page @param {string | RegExp} text */
const see = (page, text) => page.getByText(text).filter({ visible: true }).first().waitFor();

/** Ends the pause between two refreshes, as a return to the browser's tab does. @param {Page} page */
const refresh = (page) => page.evaluate(() => document.dispatchEvent(new Event("visibilitychange")));

/** Returns the moves (M) and strokes (L) of each line, solid before dashed. @param {Page} page */
const strokes = (page) =>
  page
    .locator(".plot > svg .line")
    .evaluateAll((all) => all.map((el) => el.getAttribute("d")?.replace(/[^ML]/g, "")).join());

/** @param {Page} page @param {string} name */
async function copyAs(page, name) {
  await page.getByRole("button", { name, exact: true }).click();
  await page.getByRole("dialog").waitFor();
  await page.keyboard.press("Enter");
  await page.getByRole("dialog").waitFor({ state: "detached" });
  return page.evaluate(() => navigator.clipboard.readText());
}

const [allowed, refused, dir] = [await site(), await site(), directory()];
const file = join(dir, "sales.yaml");
copyFileSync("testdata/sales.yaml", file);

test("from a question to a dashboard", async (t) => {
  const run = ["run", file, "--data", join(dir, "data"), "--admin-allow-origin", allowed, "--query-timeout", "3m"];
  let worker = await start(run);
  const { url } = worker;
  const brokers = await worker.printed(/connect to ([\d.:]+)/);
  const dashboard = "#/pipelines/sales?view=dashboard";
  /** Sends orders, and waits for the results of all so far. @param {[string, number][]} orders @param {number} total */
  async function sell(orders, total) {
    const lines = orders.map(([city, hour]) =>
      JSON.stringify({ city, total: 200.5 + hour, at: new Date(Date.UTC(2020, 0, 1, hour)) }),
    );
    millrace(["produce", "orders", "-b", brokers], lines.join("\n"));
    const sums = `${url}/v1/query.csv?source=sales:hours&compute=sum(orders),count() where not final`;
    await until(async () => (await (await fetch(sums)).text()).trim().endsWith(`\n${total},1`));
  }
  await worker.printed(/(created) the missing topic/);
  await sell(
    [
      ["Lima", 0],
      [ODD, 1],
      ["Lima", 1],
      ["Lima", 13],
      ["Lima", 14],
    ],
    5,
  );
  const page = await open(t, `${url}/#/topics/orders`, {
    allow: EXPECTED,
    permissions: ["clipboard-read", "clipboard-write"],
  });
  let copiedChart = "";

  await t.test("a topic leads to Explore, whose address gives someone else the same answer", async (t) => {
    await page.getByRole("link", { name: "Explore this topic" }).click();
    await see(page, "5 rows");
    await page.fill("[name=by]", "ctiy");
    await page.keyboard.press("Enter");
    await see(page, "did you mean city?");
    assert.equal(await page.locator("[aria-invalid]").getAttribute("name"), "by");
    await inspectVariant(page, "explore-error");
    await page.fill("[name=by]", "city");
    await page.fill("[name=where]", `city == ${JSON.stringify(ODD)}`);
    await page.fill("[name=compute]", "n: count(), mean: round(avg(hour(at)), 1)");
    await page.keyboard.press("Enter");
    assert.equal(await page.innerText(".bars dt"), ODD);
    await inspect(page, "explore");
    const other = await open(t, page.url());
    assert.equal(await other.innerText("tbody"), await page.innerText("tbody"));
    assert.equal(await other.inputValue("[name=where]"), await page.inputValue("[name=where]"));
  });

  await t.test("a download, and what is copied, give that answer too", async () => {
    const answer = [{ city: ODD, n: 1, mean: 1 }];
    const [download] = await Promise.all([page.waitForEvent("download"), page.click("text='JSON'")]);
    assert.deepEqual(JSON.parse(readFileSync(await download.path(), "utf8")), answer);
    assert.deepEqual(await (await fetch(await copyAs(page, "URL"))).json(), answer);
    const command = `${await copyAs(page, "Command")} --brokers ${brokers}`;
    assert.deepEqual([JSON.parse(shell(command))], answer);
    const pipeline = await copyAs(page, "Pipeline");
    assert.match(pipeline, /name: orders.*filter: .*mean: /s);
    writeFileSync(join(dir, "copied.yaml"), pipeline);
    millrace(["lint", join(dir, "copied.yaml")]);

    await page.fill("[name=source]", "sales:hours");
    await page.fill("[name=compute]", "odd: round(sum(revenue), 2), count()");
    await page.keyboard.press("Enter");
    await see(page, "201.50");
    copiedChart = await copyAs(page, "Chart");
  });

  await t.test("SQL joins a topic with a pipeline's results, and shows a mistake in its line", async () => {
    await page.getByRole("link", { name: "SQL", exact: true }).click();
    await until(async () => (await page.inputValue("[name=sql]")).includes("FROM 'sales:hours'"));
    const sql = `-- the best city\nSELECT city, count(*) AS n\nFROM orders\nWHERE city IN (SELECT city FROM 'sales:hours')\nGROUP BY city ORDER BY n DESC LIMIT 1`;
    await page.fill("[name=sql]", sql.replace("WHERE city", "WHERE ctiy"));
    await page.keyboard.press("Control+Enter");
    await see(page, /sql:4:7: .*did you mean city/i);
    assert.equal(await page.locator("[aria-invalid]").getAttribute("name"), "sql");
    await inspectVariant(page, "explore-sql-error");
    await page.fill("[name=sql]", sql);
    await page.keyboard.press("Control+Enter");
    assert.equal(await page.innerText(".bars dt"), "Lima");
    await inspect(page, "explore-sql");
    const answer = [{ city: "Lima", n: 4 }];
    assert.deepEqual(await (await fetch(await copyAs(page, "URL"))).json(), answer);
    const command = (await copyAs(page, "Command")).replace("query", `query --brokers ${brokers}`);
    assert.deepEqual([JSON.parse(shell(command))], answer);
    writeFileSync(join(dir, "copied.yaml"), await copyAs(page, "Pipeline"));
    millrace(["lint", join(dir, "copied.yaml")]);
    await page.getByRole("link", { name: "Fields" }).click();
    await see(page, "201.50");
  });

  await t.test("only a page of an allowed origin can ask", async () => {
    const address = `${url}/v1/query.json?source=orders&compute=n:count()`;
    for (const [origin, expected] of Object.entries({ [allowed]: [{ n: 5 }], [refused]: "TypeError" })) {
      await page.goto(`${origin}/page`);
      assert.deepEqual(
        await page.evaluate(
          (to) =>
            fetch(to).then(
              (r) => r.json(),
              (error) => error.name,
            ),
          address,
        ),
        expected,
      );
    }
  });

  await t.test("the dashboard has gaps, open windows and units, and says what is empty or broken", async () => {
    await page.goto(await worker.printed(/dashboard at ([^\s"]+)/));
    await tile(page, "table").getByText("214.50").waitFor();
    assert.match(await tile(page, "<img src=t>").innerText(), /\$1\s031\.50/);
    assert.deepEqual(await page.locator(".bars > *").allTextContents(), ["Lima", "4\u00a0<img>", ODD, "1\u00a0<img>"]);
    assert.equal(await page.locator("main img").count(), 0);
    assert.equal(await strokes(page), "MLM,ML");
    assert.match(await tile(page, "recent").innerText(), /No rows (since .*|in the last hour).*All time/s);
    assert.match(await tile(page, "table").innerText(), /First 3/);
    assert.doesNotMatch(await tile(page, "bar").innerText(), /First/);
    assert.match(await tile(page, "broken").getByRole("alert").innerText(), /int/);
    await tile(page, "line").locator(".plot").press("End");
    assert.match(await page.innerText(".readout"), /23:00:00 UTC\+09:00, still open.*Lima.*\$214\.50/s);
    await inspect(page, "dashboard");
  });

  await t.test("a line asks again only from its open window", async () => {
    const again = page.waitForRequest(/from=2020-01-01T14/);
    await sell([["Lima", 15]], 6);
    await Promise.all([again, refresh(page)]);
    await until(async () => (await strokes(page)) === "MLML,ML");
    await see(page, /\$1\s247\.00/);
    await tile(page, "table").getByText("215.50").waitFor();
  });

  await t.test("after kill -9 the charts are marked as old, and then the same as before", async () => {
    const values = async () => [await strokes(page), ...(await page.locator(".number, .bars, tbody").allInnerTexts())];
    await see(page, /^5\s<img>/);
    const before = await values();
    await worker.stop("SIGKILL");
    await refresh(page);
    await tile(page, "table").getByText("Not updated since").waitFor();
    assert.deepEqual(await values(), before);
    await inspectVariant(page, "dashboard-stale");
    appendFileSync(file, copiedChart.replace("charts:\n", ""));
    worker = await start([...run, "--admin-listen", new URL(url).host]);
    await refresh(page);
    await tile(page, "odd").getByText("201.50").waitFor();
    await tile(page, "count()").locator(".bars").waitFor();
    await until(async () => (await page.locator(".stale, .tile .notice").count()) === 1);
    assert.deepEqual(await values(), [...before, `${ODD}\n201.50`, `${ODD}\n1`]);
  });

  // The tab said "No results yet" after a restart, and drew a slope across hours without rows.
  await t.test("Results has the rows of the run before, with gaps", async () => {
    await page.getByRole("link", { name: "Results" }).click();
    await see(page, "6 rows of the topic hours");
    await until(async () => (await strokes(page)) === "MLML,ML");
    await inspectVariant(page, "results-topic");
  });

  await t.test("a server shows the dashboard of a stopped pipeline, on a full screen and for any range", async () => {
    await worker.stop("SIGINT");
    const node = await start(["server", "--data", join(dir, "data")]);
    await page.goto(`${node.url}/${dashboard}&last=all&full=1`);
    await see(page, /^stopped/);
    await tile(page, "recent").getByRole("button", { name: "Lima" }).waitFor();
    assert.ok(await page.getByRole("link", { name: "Topics" }).isHidden());
    await inspectVariant(page, "dashboard-full");
    await page.keyboard.press("Escape");
    await page.getByRole("link", { name: "Overview" }).waitFor();
    await page.getByRole("link", { name: "bar", exact: true }).press("Enter");
    await see(page, "2 rows");
  });

  await t.test("without queries the pages say so, and Results has samples", async () => {
    const off = await start(["run", join(process.cwd(), "testdata/shop.yaml"), "--query-slots", "0"]);
    for (const [address, text] of [
      ["explore", "Queries are off"],
      ["pipelines/shop?view=results&node=totals", /The latest row of each key.*since this run began at \d/],
      ["pipelines/shop?view=dashboard", "Queries are off"],
    ]) {
      await page.goto(`${off.url}/#/${address}`);
      await see(page, text);
    }
    await inspectVariant(page, "queries-off");
  });
});
