// A dashboard's second questions: narrowing, changes, thresholds, stacks and SQL.

import assert from "node:assert/strict";
import { appendFileSync, copyFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { directory, inspect, inspectVariant, millrace, open, start, until } from "./harness.js";

const ODD = `<img src=x> it's "a", &b=#1: \${HOME} \\`;
/** A double cannot tell these apart. */
const [STORE, OTHER_STORE] = ["9007199254740992", "9007199254740993"];
const HOUR_MS = 3_600_000;
/** @type {[hoursAgo: number, city: string | null, total: number][]} The last hour stays open, whatever the clock does. */
const ORDERS = [
  [168, "Lima", 100],
  [36, "Lima", 50],
  [4, "Lima", 10],
  [3, "Lima", 10],
  [2, "Lima", 10],
  [2, "Oslo", 0],
  [1, "Lima", 15],
  [1, "Oslo", 5],
  [0, "Lima", 1],
  [0, ODD, 31],
  [0, null, 12],
  [0, "null", 13],
  [0, "", 14],
  [0, "Rome", -30],
  [0, "Kyiv", 6],
  [0, "Bern", 2],
  [0, "Baku", 1],
];

test("a dashboard takes a second question", async (t) => {
  const dir = directory();
  const file = join(dir, "stores.yaml");
  copyFileSync("testdata/stores.yaml", file);
  const run = ["run", file, "--data", join(dir, "data"), "--query-timeout", "3m"];
  const worker = await start(run);
  const brokers = await worker.printed(/connect to ([\d.:]+)/);
  await worker.printed(/(created) the missing topic/);
  const now = Date.now();
  const lines = ORDERS.map(([ago, city, total]) =>
    JSON.stringify({ city, total, at: new Date(now - ago * HOUR_MS) }).replace(
      "{",
      `{"store":${city === "Oslo" ? OTHER_STORE : STORE},`,
    ),
  );
  millrace(["produce", "orders", "-b", brokers], lines.join("\n"));
  const sums = `${worker.url}/v1/query.csv?source=stores:hours&compute=sum(v),count() where not final`;
  await until(async () => (await (await fetch(sums)).text()).includes("\n250,9"));
  const address = `${worker.url}/#/pipelines/stores?view=dashboard`;
  const page = await open(t, address, {
    allow: /net::ERR_|status of (404|503)/,
    permissions: ["clipboard-read", "clipboard-write"],
  });
  /** @param {string} name */
  const tile = (name) => page.getByRole("group", { name, exact: true });
  /** @param {string} name @param {RegExp} pattern */
  async function says(name, pattern) {
    await until(async () => pattern.test(await tile(name).innerText())).catch(() => {}); // the next line says more
    assert.match(await tile(name).innerText(), pattern);
  }
  /** @param {number | string} value */
  const sumIs = (value) => says("sum", new RegExp(`^${value}$`, "m"));
  const cities = page.getByLabel("Narrow by city");

  await t.test("a change leaves out the open window, and a threshold has words", async () => {
    await says("sum", /250.*Warning: above 100.*Unfinished/s);
    await says("windows", /▲ \+50% in the 2 hours to .*: 30, against 20 in the previous 2 hours$/m);
    await says("newest", /^20$(?!.*still open).*▲ \+100% against 10 in the previous hour$/ms);
    await says("events", /▲ \+100% against 50 in the previous 24 hours/);
  });

  await t.test("a stack adds up, and an unfinished week is dashed", async () => {
    await tile("stack").locator(".plot").press("End");
    await says("stack", /still open.*3 others\s+3\s.*Rome\s+-30\s+Total\s+50\s/s);
    await says("halves", /Inexact periods/);
    await says("weeks", /dashed: open window/);
    await page.getByRole("button", { name: `Narrow to ${OTHER_STORE}` }).waitFor();
    await inspect(page, "dashboard-stacks");
  });

  await t.test("a bar narrows by keyboard, and reload and Back follow the address", async () => {
    await page.getByRole("button", { name: `Narrow to ${ODD}` }).press("Enter");
    await sumIs(31);
    assert.ok(await cities.evaluate((el) => el.matches(":focus")));
    await page.reload();
    await sumIs(31);
    await says("ever", /250.*Not narrowed by city/s);
    await says("joined", /\s31\s.*Not narrowed by city in by-store/s);
    assert.equal(await cities.inputValue(), ODD);
    assert.equal(await page.locator("main img").count(), 0);
    await inspect(page, "dashboard-narrowed");
    await tile("sum").getByRole("link").click();
    await page.getByRole("cell", { name: "31" }).waitFor();
    assert.match(await page.innerText(".answer-head"), /All time\s+Unfinished/);
    await page.goBack();
    await sumIs(31);
    await page.goBack();
    await sumIs(250);
  });

  await t.test("a value stays what it is", async () => {
    for (const [label, sum] of Object.entries({ null: 12, '"null"': 13, '""': 14, Rome: -30 })) {
      await cities.selectOption({ label });
      await sumIs(sum);
    }
    await says("sum", /Critical: below 0/);
    await page.getByRole("button", { name: "Show all" }).click();
    await tile("joined").locator("rect").last().click();
    await sumIs(5);
    await says("sum", /Unfinished/); // although this store has no row in the open hour
    await says("newest", /▲ Up against 0 in the previous hour/);
    await says("windows", /Not compared: no value in the previous 2 hours/);
    await page.goto(`${address}&match.store=1 or true&match.city="&match.__proto__=x`);
    await says("sum", /no value.*Not narrowed by __proto__/s);
    await says("joined", /No matching rows/);
  });

  await t.test("a range that does not apply is not claimed", async () => {
    await page.goto(`${address}&last=30d`);
    await says("sum", /Since .*:00 UTC|Last 30 days/); // the latter in an hour's last minute
    await says("ever", /All time.*Estimated/s);
    await says("windows", /Not compared: no rows in the previous 30 days/);
    await says("joined", /All time/);
    await page.getByLabel("Time range").selectOption("all");
    await says("windows", /250.*all time has no period before/s);
  });

  await t.test("SQL is copied as a chart, and the edit keeps the state", async () => {
    const sql = `SELECT city, sum(v) AS copied\nFROM 'stores:hours' -- a: #\nWHERE city = '${ODD.replace("'", "''")}' GROUP BY 1`;
    await page.goto(`${worker.url}/#/explore?${new URLSearchParams({ sql, from: "-7d" })}`);
    await page.getByText(/read · Since .*:00 UTC/).waitFor();
    await inspectVariant(page, "explore-labels");
    await page.getByRole("button", { name: "Chart", exact: true }).click();
    await page.getByRole("dialog").waitFor();
    await page.keyboard.press("Enter");
    await page.getByRole("dialog").waitFor({ state: "detached" });
    appendFileSync(file, (await page.evaluate(() => navigator.clipboard.readText())).replace("charts:\n", ""));
    for (const topic of ["orders", "events"]) millrace(["topic", "trim", topic, "--before", "2", "-b", brokers]);
    await worker.stop("SIGINT");
    await start([...run, "--admin-listen", new URL(worker.url).host]);
    await page.goto(address);
    await says("copied", /(Since .*:00 UTC|Last 7 days).*\s31\s/s);
    await sumIs(250);
  });

  await t.test("a period whose rows are deleted is not compared", async () => {
    await says("events", /Not compared: rows of the previous 24 hours may be missing/);
    await says("days", /Incomplete/);
  });
});
