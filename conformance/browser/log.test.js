// The log's pages, against real nodes.

import assert from "node:assert/strict";
import { once } from "node:events";
import { statSync, writeFileSync } from "node:fs";
import { connect } from "node:net";
import { join } from "node:path";
import { test } from "node:test";
import { directory, inspect, inspectVariant, millrace, onScreen, open, SCREENS, start, until } from "./harness.js";

/** @import { Page } from "playwright-core" */

const MARKUP = '<img src=x onerror="document.title=1"><b>bold</b>';

/** @param {string[]} flags */
async function server(...flags) {
  const node = await start(["server", "--data", directory(), "--sync", "os", ...flags]);
  const brokers = await node.printed(/listening on \D*([\d.]+:\d+)/);
  /** @param {string} command @param {string | Buffer} [input] */
  const run = (command, input) => millrace([...command.split(" "), "-b", brokers], input);
  return { ...node, brokers, run };
}

/** @param {Page} page */
const rows = (page) => page.locator("tbody tr:not(.detail)");
/** @param {Page} page @param {string | RegExp} text */
const sees = (page, text) => page.getByText(text).first().waitFor();
/** @param {Page} page @param {string} name */
const press = (page, name) => page.getByRole("button", { name, exact: true }).click();
/** @param {Page} page @param {string} name */
const follow = (page, name) => page.locator("main").getByRole("link", { name, exact: true }).click();

const node = await server("--authorize", "--super-user", "User:ANONYMOUS");
const orders = Array.from(
  { length: 120 },
  (_, n) => `user-${n % 40}\t{"id":${9007199254740993n + BigInt(n)},"price":${n}.50,"ship":{"to":"de"}}\n`,
);
node.run("topic create orders -p 3 -c retention.ms=86400000");
node.run("produce orders -K \\t", orders.join(""));

// A browser profile is slow to start, so the steps share one.
test("the log's pages", async (t) => {
  const page = await open(t, `${node.url}/#/groups`, { allow: /400.*filter=price|409.*reset|404.*absent/ });
  await sees(page, "No groups found");
  await t.test("a topic is paged, searched and tailed", () => searching(page));
  await t.test("markup stays text; large, binary and null values say what they are", () => oddRecords(page));
  await t.test("records of a registered schema are shown and searched as JSON", () => framedRecords(page));
  await t.test("a group is reset as previewed, unless it has moved since", () => resetting(page));
  await t.test("a share group shows its unfinished records, and is reset", () => shareGroup(page));
  await t.test("a user leads to the user's ACLs", () => access(page));
  await t.test("a thousand topics are paged, sorted and filtered", () => manyTopics(page));
  await t.test("with a node gone, pages show the rest and say what is missing", () => nodeGone(page));
});

/** @param {Page} page */
async function framedRecords(page) {
  const schema = join(directory(), "click.proto");
  writeFileSync(schema, 'syntax = "proto3"; message Click { int64 id = 1; string ad = 2; }');
  node.run(`produce clicks --schema ${schema}`, `{"id":1,"ad":"a"}\n${JSON.stringify({ id: 2, ad: MARKUP })}\n`);
  node.run("produce clicks", Buffer.from([0, 0, 0, 0, 99, 1]));
  await page.goto(`${node.url}/#/topics/clicks`);
  await sees(page, '{"id":1,"ad":"a"}');
  await rows(page).first().click();
  await sees(page, "Not decoded: schema 99");
  await rows(page).nth(1).click();
  await sees(page, "Protobuf schema 1");
  assert.equal(await page.locator("main img").count(), 0);
  await inspect(page, "decoded-records");
  await page.fill("[name=filter]", "int(value.id) == 1");
  await page.keyboard.press("Enter");
  await sees(page, "1 record · searched 3 offsets");
}

/** @param {Page} page */
async function searching(page) {
  await page.goto(`${node.url}/#/topics/orders`);
  await sees(page, "50 of 120 offsets");
  await press(page, "Next");
  await sees(page, "100 of 120 offsets");
  await page.goBack();
  await sees(page, "50 of 120 offsets");

  await page.fill("[name=filter]", "price > 1");
  await page.keyboard.press("Enter");
  assert.equal(await page.textContent("[role=alert] mark"), "price");
  await page.fill("[name=filter]", "value.price < 50");
  await page.fill("[name=key]", "user-0");
  await page.keyboard.press("Enter");
  await page.reload();
  await sees(page, "2 records · searched 120 offsets");
  await rows(page).last().click();
  assert.match(await page.innerText(".detail"), /\n {2}"id": 9007199254740993,\n {2}"price": 0\.50,/);
  await inspect(page, "records");
  await rows(page).last().click();

  await page.getByText("Show fields as columns").click();
  for (const name of ["id", "ship"]) await page.getByRole("checkbox", { name }).check();
  await page.reload();
  for (const name of ["9007199254740993", '{"to":"de"}'])
    await rows(page).last().getByRole("cell", { name, exact: true }).waitFor();
  await inspectVariant(page, "fields");

  await press(page, "Live tail");
  await sees(page, "Following new records");
  node.run("produce orders -K \\t", 'user-0\t{"price":99}\nuser-0\t{"price":1,"note":"just in"}\n');
  await sees(page, "just in");
  assert.equal(await rows(page).count(), 3);

  await page.selectOption("[name=target]", "time");
  await page.fill("[name=time]", "2200-01-01 12:00");
  await page.keyboard.press("Enter");
  await sees(page, "No record matches");
  await follow(page, "Settings");
  assert.match(await page.innerText("[aria-label=Settings] tbody tr"), /retention.ms\s+86400000\s+1 d\s+overridden/);
  await inspect(page, "settings");
}

/** @param {Page} page */
async function oddRecords(page) {
  node.run("topic create odd -c max.message.bytes=20000000");
  const lines = [`${MARKUP}\t${MARKUP}`, `large\t${"x".repeat(10 << 20)}`, "image\t\x89PNG\x00\xff", "gone\t"];
  node.run("produce odd -K \\t --tombstones", Buffer.from(lines.join("\n"), "latin1"));
  await page.goto(`${node.url}/#/topics/odd?from=start`);
  await sees(page, "4 records · searched");
  for (const i of lines.keys()) await rows(page).nth(i).click();
  assert.deepEqual(await page.locator(".detail").first().locator("pre").allTextContents(), [MARKUP, MARKUP]);
  assert.equal(await page.locator("main img").count(), 0);
  for (const text of ["Cut to 128 KiB of 10 MiB", "Not text", "0000 89 50 4e 47 00 ff", "this tombstone"])
    await sees(page, text);
  const [download] = await Promise.all([page.waitForEvent("download"), page.click("[download='odd-0-1.value']")]);
  assert.equal(statSync(await download.path()).size, 10 << 20);
  await page.evaluate(() => scrollTo(0, 0));
  await inspect(page, "odd-records");
}

/** @param {Page} page */
async function shareGroup(page) {
  node.run("config set group/workers share.auto.offset.reset=earliest");
  node.run("produce jobs", "a\nb\nc\n");
  node.run("consume jobs --share workers -n 2");
  await page.goto(`${node.url}/#/topics/jobs/groups`);
  await follow(page, "workers");
  await sees(page, "First unfinished");
  assert.equal(await page.textContent(".figures dd"), "1");
  await inspectVariant(page, "share-group");
  await press(page, "Reset offsets…");
  await sees(page, "finished out of order");
  await press(page, "Preview");
  await sees(page, "reread 2 records");
  await press(page, "Reset 1 partition");
  await until(async () => (await page.textContent(".figures dd")) === "3");
}

/** @param {Page} page */
async function resetting(page) {
  const group = "eu/<b>billing</b>";
  const lag = () => JSON.parse(node.run(`group describe ${group} -o json`))[0].lag;
  node.run(`group seek ${group} --to 5 --topic orders`);
  await page.goto(`${node.url}/#/topics/orders/groups`);
  await sees(page, group);
  await inspect(page, "groups");
  await follow(page, group);
  await press(page, "Reset offsets…");
  await press(page, "Preview");
  await sees(page, "reread 15 records");
  await inspect(page, "reset");

  node.run(`group seek ${group} --to 6`);
  const before = lag();
  await press(page, "Reset 3 partitions");
  await sees(page, "has moved since the preview");
  await page.selectOption("[name=target]", "end");
  await press(page, "Preview");
  await sees(page, `skip ${before} records`);
  assert.equal(lag(), before);
  await press(page, "Reset 3 partitions");
  await until(async () => (await page.textContent(".figures dd")) === "0");
  assert.equal(lag(), 0);
  await page.focus(".plot");
  assert.equal(await page.textContent(".readout b"), "0");
  await page.keyboard.press("Home");
  assert.equal(await page.textContent(".readout b"), String(before + 3));
  await inspect(page, "group");

  node.run("topic create spend.splits");
  node.run("group seek spend --to start --topic orders");
  await page.goto(`${node.url}/#/groups/spend`);
  await page.getByRole("heading", { name: "spend" }).waitFor();
  await press(page, "Reset offsets…");
  await sees(page, "with state refuses to start");
}

/** @param {Page} page */
async function access(page) {
  node.run("user create anna");
  node.run("acl create --allow User:anna --allow User:ben --operation read --topic orders");
  await page.goto(`${node.url}/#/cluster/users`);
  await sees(page, "SCRAM-SHA-256");
  await inspect(page, "users");
  await follow(page, "anna");
  assert.match(
    await page.innerText("[aria-label=ACLs] tbody:has(tr)"),
    /^User:anna\s+allow\s+read\s+topic\s+orders\s+literal\s+\*\s*$/,
  );
  await inspect(page, "acls");
  await page.setViewportSize(SCREENS.narrow);
  await onScreen(page.getByRole("cell", { name: "orders" }));
  await page.setViewportSize(SCREENS.wide);
}

/** @param {Page} page */
async function manyTopics(page) {
  await createTopics(
    node.brokers,
    Array.from({ length: 1000 }, (_, i) => `sensor-${i}`),
  );
  await page.goto(`${node.url}/#/topics`);
  await sees(page, /1–100 of 1\s00\d/);
  await press(page, "Records");
  assert.match(await rows(page).first().innerText(), /orders/);
  await page.fill("[type=search]", "sensor-99");
  assert.equal(await rows(page).count(), 11);
  await inspect(page, "topics");
  await page.fill("[type=search]", "__consumer");
  await sees(page, "Nothing matches");
  await page.check("[type=checkbox]");
  await sees(page, "__consumer_offsets");
  await page.goto(`${node.url}/#/topics/absent`);
  await sees(page, "topic absent does not exist");
}

/** @param {Page} page */
async function nodeGone(page) {
  const first = await server("--node-listen", "127.0.0.1:0");
  const second = await server("--node-listen", "127.0.0.1:0", "--join", first.run("cluster invite").trim());
  await until(() => JSON.parse(first.run("cluster info -o json")).nodes[1]?.state === "up");
  first.run("topic create split -p 2 --replicas 1");
  first.run("topic create strict -p 1 --replicas 2 -c min.insync.replicas=2");
  first.run("topic create lax -p 1 --replicas 2 -c min.insync.replicas=1");
  for (const partition of [0, 1]) first.run(`produce split -p ${partition}`, "a record\n");
  await second.stop();

  await page.goto(`${first.url}/#/topics/split`);
  await sees(page, /Records of partition \d are missing/);
  assert.equal(await rows(page).count(), 1);
  await page.goto(first.url);
  await page.getByRole("heading", { name: /Node 2 (is down|does not answer)/ }).waitFor();
  await inspectVariant(page, "health-node-down");
  await page.goto(`${first.url}/#/cluster`);
  await sees(page, /Node 2 (is down|does not answer)/);
  await sees(page, second.brokers);
  await inspect(page, "nodes");
  await page.goto(`${first.url}/#/cluster/partitions?q=split`);
  await sees(page, /^(offline|no answer)$/);
  await inspect(page, "partitions");
  await page.goto(`${first.url}/#/cluster/partitions?q=lax`);
  await sees(page, "under-replicated");
  await page.fill("[type=search]", "strict");
  await sees(page, "refuses acks=all");
}

/** Sends one CreateTopics request, in place of a process for each topic. @param {string} broker @param {string[]} names */
async function createTopics(broker, names) {
  /** @param {number} bytes @param {number} n */
  const int = (bytes, n) => Buffer.from(n.toString(16).padStart(2 * bytes, "0"), "hex");
  const header = [int(2, 19), int(2, 2), int(4, 1), int(2, 0)]; // key, version, correlation id, client id
  const layout = [int(4, 1), int(2, 1), int(4, 0), int(4, 0)]; // partitions, replicas, assignments, configs
  const topics = names.flatMap((name) => [int(2, name.length), Buffer.from(name), ...layout]);
  const request = Buffer.concat([...header, int(4, names.length), ...topics, int(4, 60_000), int(1, 0)]);
  const [host, port] = broker.split(":");
  const socket = connect(Number(port), host);
  socket.write(Buffer.concat([int(4, request.length), request]));
  await once(socket, "data");
  socket.destroy();
}
