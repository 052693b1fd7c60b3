import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { anyLog, directory, inspect, inspectVariant, millrace, open, start, until } from "./harness.js";

const TILLS = `pipeline: tills
options: {workers: 2}
sources:
  sales:
    topic: till-sales
    schema: {at: timestamp, till: string|null, amount: int64}
    event_time: {field: at, out_of_order: 0s, idle: never}
operators:
  minutes:
    from: sales
    aggregate: {by: [till], window: {tumbling: 1m, lateness: 0s}, compute: {total: sum(amount)}}
  tills: {from: sales, aggregate: {by: [till], compute: {n: count()}}}
sinks:
  minutes: {from: minutes, topic: till-minutes}
  tills: {from: tills, stdout: {}}
  failed: {from: errors, topic: till-errors}
`;
const LONG_KEY = `till-${"0123456789".repeat(7)}`;

const { brokers } = await anyLog();

/** @param {string} name @param {string} yaml */
function pipeline(name, yaml) {
  const file = join(directory(), `${name}.yaml`);
  writeFileSync(file, yaml);
  return {
    /** @param {string} worker */
    start: (worker) => start(["run", file, ...brokers, "--worker", worker]),
    status: () => JSON.parse(millrace(["pipeline", "status", name, ...brokers, "-o", "json"])),
  };
}

/** @param {string} topic @param {number} partition @param {object[]} rows */
function produce(topic, partition, rows) {
  millrace(["produce", topic, "-p", `${partition}`, ...brokers], rows.map((row) => JSON.stringify(row)).join("\n"));
}

/** @param {number} minute @param {string | null} till */
const sale = (minute, till = "a") => ({ at: `2026-01-01T00:0${minute}:00Z`, till, amount: 1 });

/** @param {{rows_in: number, late: number, errors: number, causes?: {rows: number}[]}} p */
const counts = (p) => [p.rows_in, p.late, p.errors, ...(p.causes ?? []).map(({ rows }) => rows)].join();

test("figures come from what is committed", async (t) => {
  millrace(["topic", "create", "till-sales", "--partitions", "2", ...brokers]);
  const tills = pipeline("tills", TILLS);
  let [a, b] = [await tills.start("a"), await tills.start("b")];
  await Promise.all([a, b].map((w) => w.printed(/(running) tills as/)));
  await until(() => tills.status().shards.length === 2);
  const { at, till } = sale(0);
  produce("till-sales", 0, [...Array(200).fill({ at, till, amount: null }), ...Array(100).fill({ at, till })]);
  produce("till-sales", 1, [sale(5, null), sale(5, "null"), sale(5, LONG_KEY), ...Array(4).fill(sale(1))]);
  const want = "307,4,300,200,100";
  const page = await open(t, a.link, { allow: /ERR_|status of (421|503)/ });

  /** @param {{link: string, url: string}} worker */
  async function expectFigures({ link, url }) {
    await page.goto(link);
    await page.goto(`${url}/#/pipelines/tills?view=errors`);
    await page.getByText(/^300 failed rows since/).waitFor();
    await page.locator(".figures").getByText("307 rows").waitFor();
    await page.getByText("These are the latest rows in till-errors.").waitFor();
    assert.deepEqual(await page.locator('[data-title="Rows"]').allInnerTexts(), ["200", "100"]);
    await page.getByRole("link", { name: "Late rows" }).click();
    await page.getByText(/^4 late rows since/).waitFor();
    await until(async () => (await page.locator("tbody tr").count()) === 4);
  }

  // Each console had its own totals, one cause hid the other, and a worker without failed rows stayed on "Loading…".
  await t.test("both workers show the totals, the causes and the rows", async () => {
    await until(() => counts(tills.status()) === want);
    assert.match(millrace(["pipeline", "status", "tills", ...brokers]), /200 failed at sales.*\n +100 failed at sales/);
    for (const worker of [a, b]) await expectFigures(worker);
    await inspectVariant(page, "figures-late");
    await page.getByRole("link", { name: "Errors", exact: true }).click();
    await page.getByRole("button", { name: "Details" }).first().click();
    await page.getByRole("link", { name: "Open the original record" }).waitFor();
    await inspect(page, "figures-errors");
  });

  await t.test("a panel's late rows are a link", async () => {
    await page.goto(`${b.url}/#/pipelines/tills?node=minutes`);
    await page.locator(".panel").getByRole("link", { name: "4 late" }).click();
    await page.getByText(/^4 late rows at minutes/).waitFor();
  });

  await t.test("the totals survive a kill and a clean stop", async () => {
    await b.stop();
    assert.equal(counts(tills.status()), want);
    b = await tills.start("b");
    await expectFigures(b);
    await until(() => tills.status().workers.every((/** @type {{state: string}} */ w) => w.state === "running"));
    await Promise.all([a, b].map((w) => w.stop("SIGTERM")));
    const listed = JSON.parse(millrace(["pipeline", "list", ...brokers, "-o", "json"]));
    assert.equal(counts(listed.find((/** @type {{name: string}} */ p) => p.name === "tills")), want);
  });

  await t.test("the list's count of errors leads to them, also for a pipeline that is not running", async () => {
    millrace(["topic", "create", "till-notes", ...brokers]);
    const source = "notes: {topic: till-notes, schema: {n: int64}, on_error: drop}";
    const notes = pipeline("notes", `{pipeline: notes, sources: {${source}}, sinks: {out: {from: notes, stdout: {}}}}`);
    const other = await notes.start("n");
    await page.goto(other.link);
    await page.goto(`${other.url}/#/pipelines`);
    await page.getByRole("link", { name: "300", exact: true }).click();
    await page.getByText("These are the latest rows in till-errors.").waitFor();
    assert.deepEqual(await page.locator('[data-title="Rows"]').allInnerTexts(), ["200", "100"]);
    await inspectVariant(page, "figures-elsewhere");

    produce("till-notes", 0, Array(150).fill({ n: "x" }));
    await page.goto(`${other.url}/#/pipelines/notes?view=errors`);
    await page.getByText("The rows are a sample of what this worker has seen").waitFor();
    await page.getByRole("cell", { name: "150", exact: true }).waitFor();
    await other.stop();
  });

  // Errors said "No failed rows".
  await t.test("a restart changes nothing", async () => {
    a = await tills.start("a");
    await expectFigures(a);
  });

  await t.test('Tables tells null from "null", and cuts no key that has room', async () => {
    await until(() => tills.status().state === "running");
    await page.goto(`${a.url}/#/pipelines/tills?view=tables&table=tills`);
    const long = page.getByRole("cell", { name: LONG_KEY });
    assert.ok(await long.evaluate((cell) => cell.scrollWidth <= cell.clientWidth));
    for (const name of ["null", '"null"']) await page.getByRole("cell", { name, exact: true }).waitFor();
    await inspectVariant(page, "figures-tables");
  });
});
