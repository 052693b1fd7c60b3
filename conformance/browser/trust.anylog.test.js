// Green means well: a pipeline that writes nothing, a worker that is frozen or dead, and a cut connection.

import assert from "node:assert/strict";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { connect, createServer } from "node:net";
import { join } from "node:path";
import { describe, test } from "node:test";
import { anyLog, directory, inspect, inspectVariant, millrace, open, start, until } from "./harness.js";

/** @import { Page } from "playwright-core" */

const { brokers } = await anyLog();
const allow = /net::ERR_|status of (421|503)/;

/** @param {string} name @param {string} body */
function write(name, body) {
  const file = join(directory(), `${name}.yaml`);
  writeFileSync(file, `pipeline: ${name}\n${body}`);
  return file;
}

/** @param {string} name @param {string} body @param {string[]} flags */
async function run(name, body, ...flags) {
  const worker = await start(["run", write(name, body), ...brokers, ...flags]);
  await worker.printed(new RegExp(`(running) ${name}`));
  return worker;
}

/** @param {string} name */
const status = (name) => JSON.parse(millrace(["pipeline", "status", name, ...brokers, "-o", "json"]));
/** @param {Page} page @param {string | RegExp} text */
const see = (page, text) => page.getByText(text).filter({ visible: true }).first().waitFor();
/** @param {string} name */
const flowing = (name) => `
sources: {in: {generate: {rate: 10, fields: [{name: word, kind: choice, values: [a]}]}}}
sinks: {out: {from: in, topic: ${name}-out}}`;

/** @param {string} name @param {string[]} topics @param {string} window */
function windows(name, topics, window) {
  const rest = "schema: {at: timestamp}, event_time: {field: at, out_of_order: 0s, on_silence: wait}";
  return `
sources: {${topics.map((topic) => `${topic}: {topic: ${topic}, ${rest}}`)}}
operators: {counts: {from: [${topics}], aggregate: {window: {tumbling: ${window}}, compute: {n: count()}}}}
sinks: {out: {from: counts, topic: ${name}-out}}`;
}

describe("a console that can be believed", { concurrency: true }, () => {
  test("results that wait and an empty topic are problems, and an open window is none", async (t) => {
    millrace(["topic", "create", "web", "--partitions", "1", ...brokers]);
    const produce = () => millrace(["produce", "web", ...brokers], JSON.stringify({ at: new Date() }));
    produce();
    const shared = `options: {workers: 2}${windows("pair", ["web", "quiet"], "1s")}`;
    const [shop, a, b] = await Promise.all([
      run("shop", windows("shop", ["web", "stoer"], "1s")),
      run("pair", shared, "--worker", "a"),
      run("pair", shared, "--worker", "b"),
      run("patient", windows("patient", ["web"], "30d")),
    ]);
    const producer = setInterval(produce, 2000);
    t.after(() => clearInterval(producer));
    const page = await open(t, `${shop.url}/#/health`);
    const waiting = /esults of counts have waited \w+ for source stoer/;
    await see(page, "The results of pipeline shop wait, while input keeps coming");
    await see(page, "Pipeline shop reads a topic that has never had a record");
    await page.locator(".cause", { hasText: "stoer" }).locator("code", { hasText: "millrace topic list" }).waitFor();
    assert.doesNotMatch(await page.locator("main").innerText(), /`|patient/);
    await inspectVariant(page, "health-waiting");

    await page.getByRole("navigation").getByRole("link", { name: "Pipelines" }).click();
    await page.getByRole("row", { name: "shop" }).getByText("results wait", { exact: true }).waitFor();
    await page.getByRole("row", { name: "patient" }).getByText("running", { exact: true }).waitFor();
    await inspectVariant(page, "list-waiting");
    for (const full of ["", "&full=1"]) {
      await page.goto(`${shop.url}/#/pipelines/shop?view=dashboard${full}`);
      await page.locator(full ? ".dashboard.full" : ".dashboard").waitFor();
      await see(page, waiting);
      await see(page, /topic stoer, which has never had a record/);
    }
    await inspect(page, "dashboard-waiting");

    const list = millrace(["pipeline", "list", ...brokers]);
    assert.match(list, /shop +running \(results wait\)/);
    assert.match(list, /patient +running +\d/);
    const metrics = async () =>
      String(await Promise.all([shop, a, b].map(async ({ url }) => (await fetch(`${url}/metrics`)).text())));
    await until(async () => /stalled_seconds{node="quiet",pipeline="pair"} [1-9]/.test(await metrics()));
    await until(async () => /stalled_seconds{node="stoer",pipeline="shop"} [1-9]/.test(await metrics()));
    await until(async () => /empty_topic{node="stoer",pipeline="shop"} 1/.test(await metrics()));

    millrace(["produce", "stoer", ...brokers], JSON.stringify({ at: new Date() }));
    await page
      .getByText(/never had a record/)
      .last()
      .waitFor({ state: "hidden" });
  });

  test("a frozen worker's pages say so, and a cancelled pause does not happen later", async (t) => {
    const worker = await run("frozen", flowing("frozen"), "--session-timeout", "2m");
    const page = await open(t, `${worker.url}/#/pipelines/frozen`);
    const explore = await open(t, `${worker.url}/#/explore`); // asks nothing by itself
    await page.locator(".figures").getByText(/\d\/s/).first().waitFor();
    await explore.getByRole("heading", { name: "Explore" }).waitFor();
    worker.signal("SIGSTOP");
    /** @type {string[]} */
    const posted = [];
    page.on("request", (request) => request.method() === "POST" && posted.push(request.url()));
    const pause = async () => {
      await page.getByRole("button", { name: "Pause pipeline…" }).click();
      await page.getByRole("dialog").getByRole("button", { name: "Pause" }).click();
    };
    await pause();
    await see(page, "Nothing was changed.");
    await page.getByRole("button", { name: "Cancel" }).click();
    for (const each of [page, explore]) await see(each, "this page is out of date");
    assert.doesNotMatch(
      String(await page.locator(".page-head, .figures, main table").allInnerTexts()),
      /running|\d\/s|NaN|undefined/,
    );
    await inspectVariant(page, "frozen");
    await pause();
    await page.getByRole("button", { name: "Cancel" }).click();
    worker.signal("SIGCONT");
    await page.locator(".page-title").getByText("running").waitFor();
    await page.getByText("Disconnected").waitFor({ state: "hidden" });
    assert.deepEqual(posted, []);

    // The worker freezes just as the action is sent.
    await page.route("**/pause", (route) => worker.signal("SIGSTOP") && route.continue());
    await pause();
    await page.getByRole("button", { name: "Cancel", disabled: true }).waitFor();
    await page.keyboard.press("Escape");
    await see(page, "It will not act on this later");
    worker.signal("SIGCONT");
    await page.locator(".page-title").getByText("running").waitFor();
    assert.equal(status("frozen").pause, undefined);
  });

  test("a stream that is cut without a word is noticed, although other requests work", async (t) => {
    const worker = await run("cut", flowing("cut"));
    /** @type {Set<import("node:net").Socket>[]} */
    const [sockets, streams] = [new Set(), new Set()];
    const proxy = createServer((browser) => {
      const upstream = connect(Number(new URL(worker.url).port), "127.0.0.1");
      for (const socket of [browser, upstream]) sockets.add(socket.on("error", () => {}));
      browser.on("data", (data) => data.includes("/v1/events") && streams.add(upstream));
      browser.pipe(upstream).pipe(browser);
    }).listen(0, "127.0.0.1");
    await once(proxy, "listening");
    const { port } = /** @type {import("node:net").AddressInfo} */ (proxy.address());
    const page = await open(t, `http://127.0.0.1:${port}/#/pipelines`, { allow });
    t.after(() => {
      for (const socket of sockets) socket.destroy();
      proxy.close();
    });
    const row = page.getByRole("row", { name: /^cut/ });
    await row.getByText("running").waitFor();
    for (const stream of streams) stream.unpipe();
    await row.getByText("unknown").waitFor();
    await see(page, "Disconnected");
    await row.getByText("running").waitFor();
    await page.getByText("Disconnected").waitFor({ state: "hidden" });
  });

  test("a look-up does not lead to a dead worker's console", async (t) => {
    const body = `
sources: {in: {topic: visits, schema: {city: string}}}
operators: {visits: {from: in, aggregate: {by: [city], compute: {n: count()}}}}
sinks: {out: {from: visits, topic: visits-out}}`;
    millrace(["produce", "visits", ...brokers], '{"city":"Lima"}');
    const owner = await run("cities", body, "--worker", "a", "--session-timeout", "2m");
    await until(() => status("cities").rows_in === 1);
    const standby = await start(["run", write("cities", body), ...brokers, "--worker", "b"]);
    const page = await open(t, `${standby.url}/#/pipelines/cities`, { allow });
    await until(
      async () =>
        (await fetch(`${standby.url}/v1/pipelines/cities/tables/visits`, { redirect: "manual" })).status === 307,
    );
    await page.getByRole("link", { name: "Tables" }).click();
    await see(page, `Read them at ${owner.url}`);
    await owner.stop();
    await page.getByRole("textbox", { name: "city" }).fill("Lima");
    await page.keyboard.press("Enter");
    await see(page, "Its console does not answer");
    assert.equal(new URL(page.url()).origin, standby.url);
  });
});
