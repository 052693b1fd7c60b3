// From a question in Explore to a live chart, and how figures are written.

import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { anyLog, directory, inspect, inspectVariant, millrace, open, start, until } from "./harness.js";

/** @import { Page } from "playwright-core" */

const SHOP = `pipeline: shop
zone: America/Argentina/ComodRivadavia
sources:
  sales: {topic: sales, schema: {city: string, total: float64, at: timestamp}, event_time: at}
operators:
  hourly: {from: sales, aggregate: {by: city, window: {tumbling: 1h}, compute: {revenue: sum(total), span: max(at) - min(at)}}}
sinks:
  hours: {from: hourly, topic: shop-hours}
charts:
  table: {from: hours, show: table, y: [city, revenue], unit: EUR}
  roots: {from: hours, show: line, compute: {root: sqrt(sum(revenue) - 5)}}
  spans: {from: hours, show: bar, by: city, compute: {span: max(span)}}
  wide: {from: hours, show: table}
  last: {from: hours, show: table, y: [city, revenue]}
  more: {from: hours, show: table, y: [city, revenue]}
`;

const { brokers } = await anyLog();
const dir = directory();

/** @param {[string, number, string][]} sales */
function sell(...sales) {
  const lines = sales.map(([city, total, at]) => JSON.stringify({ city, total, at: `2020-01-01T${at}Z` }));
  millrace(["produce", "sales", ...brokers], lines.join("\n"));
}

/** Lints a pipeline and starts it. @param {string} name @param {string} text */
function run(name, text) {
  writeFileSync(join(dir, name), text);
  millrace(["lint", join(dir, name)]);
  return start(["run", join(dir, name), ...brokers, "--query-timeout", "3m"]);
}

/** @param {Page} page @param {string} name */
const tile = (page, name) => page.getByRole("group", { name, exact: true });
/** @param {Page} page @param {string | RegExp} text */
const see = (page, text) => page.getByText(text).filter({ visible: true }).first().waitFor();
/** @param {Page | import("playwright-core").Locator} within */
const bars = async (within) => (await within.locator(".bars > *").allTextContents()).join("|").replace(/\s/g, " ");

/** @param {Page} page @param {string} name */
async function copyAs(page, name) {
  await page.getByRole("button", { name, exact: true }).click();
  await page.getByRole("button", { name: "Copy", exact: true }).waitFor();
  await inspectVariant(page, `copy-${name}`);
  await page.keyboard.press("Enter");
  await page.getByRole("dialog").waitFor({ state: "detached" });
  return page.evaluate(() => navigator.clipboard.readText());
}

test("Explore", async (t) => {
  millrace(["topic", "create", "sales", ...brokers]);
  sell(["Lima", 1.5, "00:00:00"], ["Lima", 0.5, "00:01:03"], ["San Fernando del Valle", 1234567.25, "01:00:00"]);
  const shop = await run("shop.yaml", SHOP);
  const total = `${shop.url}/v1/query.csv?source=shop:hours&compute=n:sum(revenue)`;
  await until(async () => (await (await fetch(total)).text()) === "n\n1234569.25\n");
  const page = await open(t, `${shop.url}/#/explore?view=sql`, {
    allow: /status of 4\d\d|net::ERR_/,
    permissions: ["clipboard-read", "clipboard-write"],
  });
  /** @param {Record<string, string>} query */
  const explore = (query) => page.goto(`${shop.url}/#/explore?${new URLSearchParams(query)}`);

  await t.test("the SQL box offers topics, results and columns to the keyboard", async () => {
    const box = page.getByRole("textbox", { name: "SQL" });
    const offered = () => page.getByRole("listbox").getByRole("option").allTextContents();
    await see(page, "shop:hours");
    await box.pressSequentially("SELECT  FROM s");
    assert.deepEqual(await offered(), ["sales topic", "shop-hours topic", "shop:hours results"]);
    for (const key of ["ArrowDown", "ArrowDown", "ArrowDown"]) await box.press(key);
    await inspect(page, "explore-names");
    for (const key of ["Enter", "Home", ...Array(7).fill("ArrowRight"), "r"]) await box.press(key);
    await page.getByRole("option", { name: "revenue float64" }).waitFor();
    await box.press("Tab");
    assert.equal(await box.inputValue(), "SELECT revenue FROM 'shop:hours'");
    for (const key of [",", "Control+Space"]) await box.press(key);
    await page.getByRole("option", { name: "city" }).click();
    await box.press("Control+Enter");
    await see(page, "2 rows");
    await box.press("Tab");
    assert.equal(await page.locator(":focus").getAttribute("name"), "from");
  });

  await t.test("messages use the form's labels", async () => {
    await explore({ source: "sales", select: "int(city)" });
    await see(page, "skip such rows with “Skip rows that fail”");
    assert.equal(await page.getByLabel("Skip rows that fail").count(), 1);
    await explore({ source: "sales", time: "city" });
    await see(page, /^Time column: this is string/);
    await explore({ source: "sales", last: "2h" });
    await see(page, "0 rows");
    assert.equal(await page.inputValue("[name=from]"), "-2h");
  });

  await t.test("a NaN is shown and downloaded like any value", async () => {
    await explore({ source: "sales", by: "city", compute: "root: sqrt(float(count() - 2)), max(at) - min(at)" });
    await until(async () => (await bars(page)) === "Lima|0|San Fernando del Valle|NaN");
    await see(page, "1 min 3 s");
    const [download] = await Promise.all([page.waitForEvent("download"), page.click("text='CSV'")]);
    assert.match(readFileSync(await download.path(), "utf8"), /Valle,NaN,0/);
  });

  await t.test("a dashboard has whole figures, durations, and any range", async () => {
    await page.setViewportSize({ width: 1280, height: 800 });
    await page.goto(`${shop.url}/#/pipelines/shop?view=dashboard`);
    await tile(page, "more").getByText("2.00").waitFor();
    await tile(page, "roots").getByText("1 NaN or infinity not drawn").waitFor();
    assert.equal(await bars(tile(page, "spans")), "Lima|1 min 3 s|San Fernando del Valle|0 s");
    for (const full of [false, true]) {
      if (full) await page.getByRole("button", { name: "Full screen" }).click();
      const cut = await page
        .locator(".tile :is(.scroller, td)")
        .evaluateAll((all) => all.filter((el) => el.scrollWidth > el.clientWidth).map((el) => el.textContent));
      assert.deepEqual(cut, []);
    }
    await page.getByRole("button", { name: "Exit full screen" }).click();
    await inspectVariant(page, "dashboard-tables");
    await page.goto(`${shop.url}/#/pipelines/shop?view=dashboard&last=2h`);
    await tile(page, "table").getByText("No rows").first().waitFor();
    assert.equal(await page.getByLabel("Time range").locator(":checked").textContent(), "Last 2 hours");
  });

  await t.test("a join with a topic is no chart, but one paste makes it a live one", async (t) => {
    const from = "FROM sales JOIN shop.hours USING (city) GROUP BY city ORDER BY city";
    await explore({ sql: `SELECT city, sum(total) AS sold, count(*) AS n, max(at) AS latest ${from}` });
    const figures = "Lima|2.00|San Fernando del Valle|1 234 567.25";
    await until(async () => (await bars(page)) === figures);
    await page.getByRole("button", { name: "Chart", exact: true }).click();
    await see(page, "sales is a topic; copy it as a pipeline");
    const pasted = await run("pasted.yaml", await copyAs(page, "Pipeline"));
    const wall = await open(t, await pasted.printed(/dashboard at ([^\s"]+)/), { allow: /status of 404/ });
    await until(async () => (await bars(tile(wall, "sold"))) === figures);
    sell(["Lima", 1, "00:00:30"]);
    await until(async () => (await bars(tile(wall, "n"))) === "Lima|3|San Fernando del Valle|1");
  });

  await t.test("a chart of FROM shop.hours passes lint in its pipeline", async () => {
    await explore({ sql: "SELECT city, count(*) AS hours FROM shop.hours GROUP BY city" });
    await until(async () => (await bars(page)) === "Lima|1|San Fernando del Valle|1");
    writeFileSync(join(dir, "more.yaml"), SHOP + (await copyAs(page, "Chart")).replace("charts:\n", ""));
    millrace(["lint", join(dir, "more.yaml")]);
  });

  await t.test("an incomplete answer says so before it is copied as a pipeline", async () => {
    millrace(["topic", "create", "trimmed", "-p", "1", ...brokers]);
    millrace(["produce", "trimmed", ...brokers], '{"n":1}\n{"n":2}');
    millrace(["topic", "trim", "trimmed", "--before", "1", ...brokers]);
    await explore({ source: "trimmed", compute: "count()" });
    await see(page, "Incomplete");
    await page.getByRole("button", { name: "Pipeline", exact: true }).click();
    await see(page, "charts will not say so: topic trimmed has deleted its oldest records");
    await inspectVariant(page, "copy-incomplete");
  });
});
