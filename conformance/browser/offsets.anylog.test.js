// What the log's pages and commands say of offsets, transactions, keys and times.

import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { anyLog, directory, inspect, millrace, onScreen, open, SCREENS, shell, start, until } from "./harness.js";
import { transactional } from "./transactions.js";

/** @import { Page } from "playwright-core" */

const FILE = `
pipeline: idle
sources:
  in: {topic: idle, schema: {n: int64}}
sinks:
  out: {from: in, topic: idle-out}`;

const { brokers } = await anyLog();
/** @param {string} command @param {string | Buffer} [input] */
const run = (command, input) => millrace([...command.split(" "), ...brokers], input);
const dir = directory();
writeFileSync(join(dir, "idle.yaml"), FILE);
run("topic create idle -p 1");
const worker = await start(["run", "idle.yaml", ...brokers], dir);

/** @param {Page} page */
const rows = (page) => page.locator("tbody tr:not(.detail)");
/** @param {Page} page @param {string | RegExp} text */
const sees = (page, text) => page.getByText(text).first().waitFor();
/** @param {Page} page @param {string} name */
const press = (page, name) => page.getByRole("button", { name, exact: true }).click();
/** @param {Page} page @param {string} path */
const visit = (page, path) => page.goto(`${worker.url}/#/${path}`);

/** @param {Page} page @param {string} group */
async function openReset(page, group) {
  await visit(page, `groups/${group}`);
  await page.getByRole("heading", { name: group, exact: true }).waitFor();
  await press(page, "Reset offsets…");
}

test("the log says no more than it knows", async (t) => {
  const page = await open(t, worker.link, { allow: /404.*topics\/keys/ });
  await page.getByRole("navigation").first().waitFor();
  await t.test("lag and reset include the partitions without a commit", () => wholeTopics(page));
  await t.test("lag leaves out deleted records, and names them", () => deleted(page));
  await t.test("a preview shows the time that it has understood", () => times(page));
  await t.test("a preview counts committed records", () => counting(page));
  await t.test("an open transaction is named, and uncommitted records are marked", () => transactions(page));
  await t.test("keys are shown whole and found, until their topic is deleted", () => keys(page));
});

/** @param {Page} page */
async function wholeTopics(page) {
  run("topic create orders -p 2");
  for (const partition of [0, 1]) run(`produce orders -p ${partition}`, "x\n".repeat(10));
  run("group seek .. --to 4 --topic orders:0");
  assert.match(run("group describe .."), /lag +16\n/);
  assert.match(run("group seek .. --to start --dry-run"), /orders +0 +4 +0 +10\norders +1 +- +0 +10\n/);
  await visit(page, "topics/orders/groups");
  await page.getByRole("cell", { name: "16", exact: true }).waitFor();
  await openReset(page, "..");
  await press(page, "Preview");
  await sees(page, "20 records to read. It would reread 4 records.");
  await press(page, "Reset 2 partitions");
  await until(async () => (await page.textContent(".figures dd")) === "20");
}

/** @param {Page} page */
async function deleted(page) {
  run("topic create trimmed -p 1");
  run("produce trimmed", "x\n".repeat(10));
  run("group seek slow --to 1 --topic trimmed");
  run("topic trim trimmed --before 8");
  assert.match(
    run("group describe slow"),
    /lag +2\n.*trimmed\/0: offsets 1 to 7 were deleted before the group commit/s,
  );
  await visit(page, "groups/slow");
  await sees(page, "deleted 7 offsets of trimmed/0 that the group had not committed");
  await sees(page, "unless a member has fetched them");
  assert.equal(await page.textContent(".figures dd"), "2");
  await inspect(page, "deleted-uncommitted");
}

/** @param {Page} page */
async function times(page) {
  await openReset(page, "slow");
  await page.selectOption("[name=target]", "time");
  for (const [typed, understood] of [
    ["4102444800", "2100-01-01 00:00:00.000 UTC"],
    ["4102444800500", "2100-01-01 00:00:00.500 UTC"],
    ["2100-01-05 06:00:00.250 UTC", "2100-01-05 06:00:00.250 UTC"],
  ]) {
    await page.fill("[name=time]", typed);
    await press(page, "Preview");
    await sees(page, `From ${understood} on`);
    await sees(page, "no records to read. It would skip 2 records.");
  }
  await inspect(page, "reset-to-time");
  await press(page, "Cancel");
  assert.match(shell(`millrace group seek slow --to @4102444800 --dry-run ${brokers.join(" ")} 2>&1`), /2100-01-01T00/);
}

/** @param {Page} page */
async function counting(page) {
  run("topic create paid -p 1");
  const producer = await transactional(brokers[1], "counted", "paid");
  for (const commit of [true, false, true, true]) {
    await producer.write("x");
    await producer.end(commit);
  }
  await until(() => /paid +0 +- +8 /.test(run("group seek audit --to end --topic paid --dry-run")));
  run("group seek audit --to end --topic paid");
  await openReset(page, "audit");
  await press(page, "Preview");
  await sees(page, "have 3 records to read. It would reread 3 records.");
  await press(page, "Cancel");
  await producer.write("x");
  assert.match(run("group seek audit --to start --dry-run"), /at most 9\n/);
  await press(page, "Reset offsets…");
  await press(page, "Preview");
  await sees(page, "at most 9 records to read");
  await press(page, "Cancel");
}

/** @param {Page} page */
async function transactions(page) {
  run("topic create held -p 1");
  const producer = await transactional(brokers[1], "hung", "held");
  for (const commit of [true, false]) {
    await producer.write(`{"n":${Number(commit)}}`);
    await producer.end(commit);
  }
  await producer.write('{"n":2}');
  const count = () => shell(`millrace query 'SELECT count(*) FROM held' ${brokers.join(" ")} 2>&1`);
  assert.doesNotMatch(count(), /open transaction/);
  run("produce held -K :", 'behind:{"n":3}\n');
  const note = /an open transaction hides the records of held\/0 from offset 4 on/;
  assert.match(count(), note);
  assert.match(run("txn producers held --open"), /hung/);

  await visit(page, "topics/held?key=behind");
  for (const text of [note, "up to an open transaction", "Nothing before the open transaction"]) await sees(page, text);
  await inspect(page, "open-transaction");
  await visit(page, "topics/held?from=start&isolation=read_uncommitted");
  await sees(page, "4 records · searched");
  const values = ['{"n":1}', 'aborted {"n":0}', 'open transaction {"n":2}', '{"n":3}'];
  assert.deepEqual(await page.locator("td[data-title=Value]").allTextContents(), values);
  await rows(page).nth(1).click();
  await inspect(page, "uncommitted");
  await page.getByRole("link", { name: "Partition 0, offset 2" }).click();
  await sees(page, "3 records · searched");
  assert.equal(await page.textContent("td[data-title=Value]"), values[1]);
}

/** @param {Page} page */
async function keys(page) {
  const long = "customer-0f1b0934-6c1e-4c58-9d0a-5b7e2f3a8c41";
  run("topic create keys -p 1");
  run("produce keys -K \\t", `${long}\tleft\u202eright\nZoë & "co"\ttext\n`);
  run("produce keys -K \\t", Buffer.from("\xff\x00\xab\tbytes\n", "latin1"));
  await visit(page, "topics/keys");
  await sees(page, "left\\u202eright");
  const cell = page.getByRole("cell", { name: long });
  assert.ok(await cell.evaluate((td) => td.scrollWidth <= td.clientWidth));
  await page.setViewportSize(SCREENS.narrow);
  for (const title of ["Key", "Time (UTC)", "Partition"])
    await onScreen(page.locator(`[data-title="${title}"]`).last());
  await inspect(page, "keys");
  for (const [key, value] of [
    ["ff 00 ab", "bytes"],
    ['Zoë & "co"', "text"],
  ]) {
    await page.fill("[name=key]", key);
    await page.keyboard.press("Enter");
    await until(async () => String(await page.locator("td[data-title=Value]").allTextContents()) === value);
  }
  run("topic delete keys");
  await sees(page, "topic keys does not exist");
}
