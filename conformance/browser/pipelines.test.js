import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { directory, inspect, inspectVariant, millrace, onScreen, open, SCREENS, start, until } from "./harness.js";

/** @import { Locator, Page } from "playwright-core" */

const SHOP = readFileSync("testdata/shop.yaml", "utf8");
const MARKUP = "<img src=x onerror=alert(1)>";
const GONE = /net::ERR_|status of (404|503)/; // browsers log each failed request

/** @param {string} yaml @param {string[]} flags */
function run(yaml, flags = [], dir = directory()) {
  writeFileSync(join(dir, "pipeline.yaml"), yaml);
  return start(["run", "pipeline.yaml", ...flags], dir);
}

/** Waits until an element's text has changed. @param {Locator} element */
async function changes(element) {
  const text = await element.textContent();
  await until(async () => (await element.textContent()) !== text);
}

/** @param {Page} page @param {string | RegExp} text */
const see = (page, text) => page.getByText(text).filter({ visible: true }).first().waitFor();

/** @param {Page} page @param {string} name */
const follow = (page, name) => page.getByRole("link", { name }).first().click();

/** @param {Page} page @param {string[]} keys */
async function press(page, ...keys) {
  for (const key of keys) await page.keyboard.press(key);
}

// It takes five seconds, so it runs beside the other tests.
const example = run(readFileSync("../../pipeline.example.yaml", "utf8"), ["--keep-open"]);

const running = run(SHOP);

// The steps of a test share a tab, because a new one takes longer than most of them.
test("pipelines, with no error in the browser's log", async (t) => {
  const shop = await running;
  const page = await open(t, "about:blank");

  await t.test("the list leads to a graph that moves, and a node to its definition", async () => {
    await page.goto(`${shop.link}/#/pipelines`);
    await see(page, "running");
    await see(page, "in <b>euros</b>");
    await inspect(page, "pipelines");
    await follow(page, "shop");
    await page.getByRole("link", { name: /^orders → priced: [1-9].*\/s/ }).waitFor();
    await changes(page.getByTitle("operator priced").getByText(/\d failed/));
    await page
      .getByTitle("operator per_city")
      .getByText(/\d late/)
      .waitFor();
    assert.equal(await page.evaluate(() => document.getAnimations().length), 0, "motion is reduced");
    await page.setViewportSize({ width: 1360, height: 860 });
    await onScreen(page.getByRole("table", { name: "Components" }).getByRole("columnheader", { name: "Errors" }));
    await page.setViewportSize(SCREENS.wide);
    await page.emulateMedia({ reducedMotion: "no-preference" });
    await until(() => page.evaluate(() => document.getAnimations().length));
    await page.emulateMedia({ reducedMotion: "reduce" });
    await inspect(page, "graph");
    assert.match(await page.getByTitle("sink revenue").innerText(), /topic\s+revenue/);

    await page.getByTitle("operator per_city").click();
    await see(page, `pipeline.yaml:${SHOP.split("\n").indexOf("  per_city:") + 1}`);
    for (const text of ["tumbling: 2m", /^sum\(total\)$/, "window_start", /^[\d.]+ (Ki)?B/]) await see(page, text);
    await inspect(page, "node");
  });

  await t.test("the keyboard opens a tap, whose rows hold still for the reader", async () => {
    await page.goto(`${shop.url}/#/pipelines/shop?node=per_city`);
    const focused = page.locator(":focus");
    await page.getByRole("link", { name: "Late rows" }).focus();

    await press(page, "Tab", "ArrowLeft", "ArrowDown", "Enter");
    const edge = await focused.getAttribute("title");
    await page.getByRole("heading", { name: "priced → totals" }).waitFor();
    await see(page, MARKUP);
    await see(page, "9007199254740993");
    assert.equal(await page.locator("main img").count(), 0);
    await changes(page.locator("tbody"));
    assert.equal(await focused.getAttribute("title"), edge);

    await page.locator("tbody").evaluate((body) => getSelection()?.selectAllChildren(body.children[0]));
    const selection = await page.evaluate(() => String(getSelection()));
    assert.match(selection, /9007199254740993/);
    await see(page, "Held while you read");
    await inspect(page, "tap");
    assert.equal(await page.evaluate(() => String(getSelection())), selection);
    await page.getByRole("button", { name: "Freeze" }).press("Escape");
    await see(page, "Throughput");
    assert.equal(await focused.getAttribute("title"), edge);
  });

  await t.test("results are a chart and a table, and the address keeps the axes", async () => {
    await page.goto(`${shop.url}/#/pipelines/shop?view=results`);
    await until(async () => (await page.locator(".plot > svg .line").count()) === 4);
    await page.getByRole("group", { name: "revenue over window_start" }).press("Home");
    await page
      .locator(".readout")
      .getByText(/2026-01-01 .* UTC/)
      .waitFor();
    await inspect(page, "results");
    await page.getByRole("button", { name: MARKUP }).click();
    assert.equal(await page.locator(".plot > svg .line").count(), 3);
    await page.getByLabel("Plot").selectOption("orders");
    await follow(page, "Graph");
    await page.goBack();
    await page.getByRole("group", { name: "orders over window_start" }).waitFor();
    await page.getByLabel("Results of").selectOption("totals");
    await see(page, "The latest row of each key");
    await until(async () => (await page.locator("tbody tr").count()) === 4);
  });

  await t.test("a table is browsed and searched by key, and the address keeps the key", async () => {
    await page.goto(`${shop.url}/#/pipelines/shop?view=tables`);
    await see(page, /rows? of open windows at epoch/);
    await page.getByRole("combobox", { name: "Table" }).selectOption("totals");
    await see(page, /^4 rows at epoch/);
    await page.getByRole("textbox", { name: "city" }).fill(MARKUP);
    await press(page, "Enter");
    await see(page, /^1 row at epoch/);
    await page.reload();
    await see(page, /^1 row at epoch/);
    await page.getByRole("cell", { name: MARKUP }).waitFor();
    assert.equal(await page.locator("main img").count(), 0);
    await inspect(page, "tables");
    await page.getByRole("button", { name: "Scrape configuration" }).click();
    const scrape = await page.locator("dialog pre").innerText();
    const [, path, table, target] = scrape.match(/path: (\S+).*table: \[(\w+)\].*targets: \['(.*)'\]/s) ?? [];
    assert.equal(`http://${target}`, shop.url);
    assert.match(await (await fetch(`${shop.url}${path}?table=${table}`)).text(), /shop_totals_orders\{city="Lima"\}/);
    await press(page, "Escape");
    await page.getByRole("button", { name: "Browse all" }).click();
    await see(page, /^4 rows at epoch/);
  });

  await t.test("errors and late rows have their cause and their record", async () => {
    await page.goto(`${shop.url}/#/pipelines/shop?view=errors`);
    const details = page.getByRole("button", { name: "Details" }).first();
    await until(async () => Number(await page.locator('[data-title="Rows"]').innerText()) > 1);
    await page.reload(); // the count can be newer than the rows
    await see(page, "These are the latest rows in");
    assert.equal(await page.locator("tbody tr").count(), 1, "equal errors share a line");
    await details.press("Enter");
    await page.getByLabel(/rows with this error/).selectOption("1");
    assert.match(await page.locator(".detail").innerText(), /int.*"quantity": "<img src=y>"/s);
    await inspect(page, "errors");
    await follow(page, "Late rows");
    await see(page, "the row is late"); // the topic of a late port keeps only the row
    await details.press("Enter");
    assert.match(await page.locator(".detail").innerText(), /Open it in late.*"city": /s);
    await inspectVariant(page, "late");
  });

  await t.test("a hidden tab releases its stream", async () => {
    await page.goto(`${shop.url}/#/pipelines`);
    /** A headless browser hides no tab by itself. @param {boolean} hidden */
    const hide = (hidden) =>
      page.evaluate((value) => {
        Object.defineProperty(document, "hidden", { value, configurable: true });
        document.dispatchEvent(new Event("visibilitychange"));
      }, hidden);
    await see(page, "running");
    await Promise.all([page.waitForEvent("requestfailed", (request) => request.url().endsWith("/events")), hide(true)]);
    await Promise.all([page.waitForResponse(/events$/), hide(false)]);
  });

  await t.test("a record that is not text is shown as bytes, and links to its topic", async () => {
    const brokers = ["--brokers", await shop.printed(/connect to ([\d.:]+)/)];
    millrace(["topic", "create", "raw", ...brokers]);
    millrace(["produce", "raw", ...brokers], Buffer.from([0x80, 0xfe, 0x01, 0x0a]));
    const source = "raw: {topic: raw, format: json, schema: {n: int64}, on_error: drop}";
    const { url } = await run(`{pipeline: raw, sources: {${source}}, sinks: {out: {from: raw, stdout: {}}}}`, brokers);
    await page.goto(`${url}/#/pipelines/raw?view=errors`);
    await see(page, "The rows are a sample");
    await page.getByText("(not text)").click();
    await see(page, "80 fe 01");
    await see(page, "From offset 0 of raw/0");
    await follow(page, "Open the original record");
    await page.getByRole("table", { name: "Records" }).waitFor();
  });

  await t.test("a failed row of a file has its original text", async () => {
    const dir = directory();
    writeFileSync(join(dir, "in.csv"), `n,note\n1,fine\n0,${MARKUP}\n`);
    const yaml = `
pipeline: csv
sources: {in: {file: in.csv, format: csv, schema: {n: int64, note: string}}}
operators: {some: {from: in, filter: 1 % n == 0, on_error: drop}}
sinks: {out: {from: some, stdout: {}}}`;
    const { url } = await run(yaml, ["--keep-open"], dir);
    await page.goto(`${url}/#/pipelines/csv?view=errors`);
    await page.getByText(`0,${MARKUP}`).click();
    assert.match(await page.locator(".detail").innerText(), /line 3 of .*0,<img .*as it reached some.*"n": 0/s);
  });

  await t.test("a graph of 200 nodes zooms and pans, and updates rebuild nothing", async () => {
    const operators = Array.from(
      { length: 100 },
      (_, i) => `f${i}: {from: ${i ? `f${(i - 1) >> 1}` : "numbers"}, filter: n >= 0}`,
    );
    const sinks = Array.from({ length: 99 }, (_, i) => `s${i}: {from: f${i + 1}, stdout: {}}`);
    const sources = "numbers: {generate: {rate: 2, fields: [{name: n, kind: sequence}]}}";
    const { url, stop } = await run(
      `{pipeline: wide, sources: {${sources}}, operators: {${operators}}, sinks: {${sinks}}}`,
    );
    await page.goto(`${url}/#/pipelines/wide`);

    const viewport = page.locator(".viewport");
    await page.getByTitle("source numbers").waitFor();
    assert.equal(await page.locator(".node").count(), 200);
    const drawn = await page.evaluateHandle(() => [...document.querySelectorAll(".stage *, tbody *")]);
    await changes(page.locator(".figures"));
    assert.ok(await drawn.evaluate((elements) => elements.every((el) => el.isConnected)));

    await viewport.hover({ position: { x: 10, y: 10 } });
    const top = await viewport.evaluate((el) => el.scrollTop);
    await page.mouse.down();
    await page.mouse.move(200, 700);
    await page.mouse.up();
    assert.ok((await viewport.evaluate((el) => el.scrollTop)) < top);
    const fits = () =>
      viewport.evaluate((el) => el.scrollWidth <= el.clientWidth && el.scrollHeight <= el.clientHeight);
    await page.getByTitle("Fit").click();
    assert.ok(await fits());
    await page.getByTitle("Zoom in").click();
    assert.ok(!(await fits()));
    await page.goto("about:blank");
    await stop();
  });

  await t.test("the demo's graph opens whole, and cuts no verb", async () => {
    const dir = directory();
    millrace(["create", "--demo", "--out", join(dir, "demo.yaml")]);
    const { url, stop } = await start(["run", "demo.yaml"], dir);
    for (const [screen, size] of Object.entries(SCREENS)) {
      await page.setViewportSize(size);
      await page.goto(`${url}/#/pipelines/demo`);
      await page
        .locator(`[data-flow=${screen === "narrow" ? "down" : "right"}] .load`)
        .first()
        .getByText("%")
        .waitFor();
      await until(() =>
        page
          .locator(".viewport, .verb")
          .evaluateAll((all) =>
            all.every((el) => el.scrollWidth <= el.clientWidth && el.scrollHeight <= el.clientHeight + 2),
          ),
      );
    }
    await inspectVariant(page, "demo");
    await page.goto("about:blank");
    await stop();
  });

  await t.test("the example runs to its end", async () => {
    const { url } = await example;
    await page.goto(url);
    await see(page, "The pipeline finished");
    await page.getByRole("link", { name: "clicks → paid: 24k" }).waitFor();
    await inspectVariant(page, "ended");
    await follow(page, "Results");
    await page.getByRole("cell", { name: "guitars" }).first().waitFor();
  });

  await t.test("a failed pipeline shows why", async () => {
    const { url } = await run(SHOP.replace(/ {2}errors: .*/, "on_error: fail"), ["--keep-open"]);
    await page.goto(`${url}/#/pipelines/shop`);
    await page
      .getByRole("alert")
      .filter({ hasText: /The pipeline failed.*<img src=y>/s })
      .waitFor();
    await inspectVariant(page, "failed");
  });
});

test("things that are gone", async (t) => {
  const shop = await running;
  const page = await open(t, "about:blank", { allow: GONE });

  await t.test("an unknown page, pipeline or edge is named", async () => {
    await page.goto(`${shop.url}/#/no/such%`);
    await see(page, "no page at /no/such%");
    await inspectVariant(page, "unknown");
    await page.goto(`${shop.url}/#/pipelines/nope`);
    await page.locator(".notice", { hasText: "nope" }).waitFor();
    await page.goto(`${shop.url}/#/pipelines/shop?edge=old`);
    await see(page, "The graph has no “old”");
  });

  await t.test("the page outlives its process, and follows a new one with another graph", async () => {
    await page.goto(`${shop.url}/#/pipelines/shop?view=results&node=per_city`);
    await see(page, "Lagos");
    await shop.stop("SIGINT");
    await see(page, "The pipeline stopped");
    await see(page, "Disconnected");
    await follow(page, "Graph");
    await page.getByTitle("operator per_city").waitFor();
    await follow(page, "Errors");
    await see(page, "Nothing was received");
    await inspectVariant(page, "disconnected");
    await follow(page, "Graph");
    await follow(page, "priced → per_city");
    await run(SHOP.replaceAll("per_city", "per_town"), ["--admin-listen", new URL(shop.url).host]);
    await page.getByTitle("operator per_town").waitFor();
    assert.equal(await page.getByText("Disconnected").count(), 0);
  });
});
