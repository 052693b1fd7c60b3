// One order dated 2072 counted in the last 24 hours, stayed the newest row, and stretched every axis.

import assert from "node:assert/strict";
import { resolve } from "node:path";
import { test } from "node:test";
import { directory, inspect, millrace, open, start, until } from "./harness.js";

const HOUR_MS = 3_600_000;

test("a misdated row spoils only its own window", async (t) => {
  const file = resolve("testdata/misdated.yaml");
  const worker = await start(["run", file, "--data", directory(), "--query-timeout", "3m"]);
  const brokers = await worker.printed(/connect to ([\d.:]+)/);
  await worker.printed(/(created) the missing topic/);
  const now = Date.now();
  // Each hour doubles, so the change is the same if the test runs into the next hour.
  const orders = [100, 200, 400, 800].map((total, i) => ({ total, at: new Date(now - (3 - i) * HOUR_MS) }));
  orders.push({ total: 9000, at: new Date("2072-03-01") }, { total: 70_000, at: new Date(0) });
  millrace(["produce", "orders", "-b", brokers], orders.map((order) => JSON.stringify(order)).join("\n"));
  const sum = `${worker.url}/v1/query.csv?source=misdated:hours&compute=sum(revenue)`;
  await until(async () => (await (await fetch(sum)).text()).includes("80500"));
  const address = `${worker.url}/#/pipelines/misdated?view=dashboard`;
  const page = await open(t, address);
  /** @param {string} name */
  const tile = (name) => page.getByRole("group", { name, exact: true });
  /** @param {string} name @param {RegExp} pattern */
  async function says(name, pattern) {
    await until(async () => pattern.test(await tile(name).innerText())).catch(() => {}); // the next line says more
    assert.match(await tile(name).innerText(), pattern);
  }
  /** Returns the time and value at one end of an axis. @param {string} name @param {"Home" | "End"} key */
  async function point(name, key) {
    await tile(name).locator(".plot").press(key);
    return tile(name).locator(".readout").innerText();
  }

  async function expectFigures() {
    await says("day", /^1\s500$.*Future rows left out/ms);
    await says("ever", /^80\s500$/m);
    await says("newest", /^800$/m);
    await says("change", /▲ \+100%/);
    await says("hopping", /^1\s500$/m);
    await says("rows", /800.*400/s);
    await says("history", /Show 2 far-off times: 1970-01-01, 2072-03-01/);
    await says("trend", /Future rows left out/);
    for (const name of ["trend", "history"]) {
      assert.match(await point(name, "Home"), /100$/);
      assert.match(await point(name, "End"), /800$/);
    }
  }

  await t.test("numbers, comparisons and axes end at the present", async () => {
    await expectFigures();
    await inspect(page, "dashboard-misdated");
  });

  await t.test("the rows can be found", async () => {
    await tile("history")
      .getByRole("button", { name: /far-off/ })
      .click();
    assert.match(await point("history", "Home"), /^1970.*70\s000$/s);
    assert.match(await point("history", "End"), /^2072.*9\s000$/s);
    await tile("day").getByRole("link", { name: "Show them" }).click();
    await page.getByRole("cell", { name: /^9\s?000$/ }).waitFor();
    await page.goto(`${worker.url}/#/explore?source=misdated:hours&from=-24h&compute=sum(revenue)`);
    await page.getByRole("cell", { name: /^1\s?500$/ }).waitFor();
    await page.getByText(/dated in the future are left out.*in the field To/).waitFor();
  });

  await t.test("all time has every row, and the same newest one", async () => {
    await page.goto(`${address}&last=all`);
    await says("day", /^80\s500$/m);
    await says("newest", /^800$/m);
    await says("trend", /Show 2 far-off times/);
  });

  await t.test("the browser's clock does not matter", async () => {
    for (const wrong of ["2001-01-01", "2080-01-01"]) {
      await page.clock.setSystemTime(new Date(wrong));
      await page.goto(address);
      await page.reload();
      await expectFigures();
    }
  });
});
