// Starts Millrace and Chromium for the tests. browser_test.go sets MILLRACE, CHROMIUM, SCREENSHOTS and KAFKA.

import assert from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import axe from "axe-core";
import { chromium } from "playwright-core";

/** @import { Browser, Page } from "playwright-core" */

const { MILLRACE = "millrace", CHROMIUM, SCREENSHOTS, KAFKA } = process.env;
const DEADLINE_MS = 60_000;
const BROWSER_FLAGS = [
  "--disable-gpu",
  "--disable-software-rasterizer",
  "--disable-quic",
  "--no-first-run",
  "--disable-background-networking",
  "--disable-component-update",
  "--disable-sync",
];
export const SCREENS = { narrow: { width: 360, height: 740 }, wide: { width: 1440, height: 860 } };

const home = mkdtempSync(join(tmpdir(), "millrace-browser-"));
const env = { HOME: home, TMPDIR: home };
/** @type {(() => Promise<void>)[]} */
const stops = [];
/** @type {Promise<Browser> | undefined} */
let browser;

after(async () => {
  await Promise.all([browser?.then((b) => b.close()), ...stops.map((stop) => stop())]);
  rmSync(home, { recursive: true });
});
process.on("exit", () => stops.map((stop) => stop()));
process.on("SIGTERM", () => process.exit(1));

/** Returns a new directory, which is removed after the file's tests. */
export function directory() {
  return mkdtempSync(join(home, "dir-"));
}

/**
 * Runs a millrace command to its end, and returns its output.
 * @param {string[]} args @param {string | Buffer} [input]
 */
export function millrace(args, input) {
  return execFileSync(MILLRACE, args, { input, env, cwd: home, encoding: "utf8", stdio: "pipe", timeout: DEADLINE_MS });
}

/** Runs a command line in a shell that has the command millrace, and returns its output. @param {string} line */
export function shell(line) {
  const args = ["-c", `millrace() { command "$0" "$@"; }; ${line}`, MILLRACE];
  return execFileSync("/bin/sh", args, { env, cwd: home, encoding: "utf8", stdio: "pipe", timeout: DEADLINE_MS });
}

/**
 * Starts `millrace run` or `millrace server` on free ports, unless args name some, and waits for the console's link.
 * The process is killed after the file's tests.
 * @param {string[]} args
 */
export async function start(args, cwd = directory()) {
  const listeners = ["--admin-listen", ...(args.includes("--brokers") ? [] : ["--listen", "--registry-listen"])];
  const ports = listeners.flatMap((flag) => (args.includes(flag) ? [] : [flag, "127.0.0.1:0"]));
  const child = spawn(MILLRACE, [...args, ...ports], { env, cwd, stdio: ["ignore", "ignore", "pipe"] });
  const closed = once(child, "close");
  let log = "";
  child.stderr.on("data", (data) => {
    log += data;
  });
  /** @param {NodeJS.Signals} signal */
  async function stop(signal = "SIGKILL") {
    child.kill(signal);
    await closed;
  }
  /** Waits for a message, and returns the pattern's first group. @param {RegExp} pattern */
  async function printed(pattern) {
    await until(() => pattern.test(log) || child.stderr.closed).catch(() => {}); // the next line says more
    return (log.match(pattern) ?? assert.fail(`millrace did not print ${pattern}:\n${log}`))[1];
  }
  stops.push(stop);
  const link = await printed(/console.*?(https?:\/\/[^\s,;]+)/i);
  return {
    link,
    url: new URL(link).origin,
    printed,
    stop,
    signal: (/** @type {NodeJS.Signals} */ name) => child.kill(name),
  };
}

/**
 * Returns the flags for a log, which a *.anylog.test.js asks for once: Apache Kafka in TestPagesOnKafka, or else a new
 * `millrace server`. Kafka serves no console, so such a file opens that of a worker.
 */
export async function anyLog() {
  const address = KAFKA ?? (await (await start(["server", "--data", directory()])).printed(/listening on ([\d.:]+)/));
  return { brokers: ["--brokers", address], isKafka: KAFKA !== undefined };
}

/**
 * Opens an address in a new browser profile. The test fails if the browser logs an error or a warning.
 * @param {import("node:test").TestContext} t @param {string} address
 * @param {{allow?: RegExp} & import("playwright-core").BrowserContextOptions} [options] allow matches expected messages
 */
export async function open(t, address, { allow, ...options } = {}) {
  browser ??= chromium.launch({ executablePath: CHROMIUM, args: BROWSER_FLAGS });
  const context = await (await browser).newContext({ viewport: SCREENS.wide, reducedMotion: "reduce", ...options });
  context.setDefaultTimeout(DEADLINE_MS);
  /** @type {string[]} */
  const logged = [];
  context.on("weberror", (event) => logged.push(String(event.error().stack)));
  context.on(
    "console",
    (m) => ["error", "warning"].includes(m.type()) && logged.push(`${m.text()} ${m.location().url}`),
  );
  t.after(async () => {
    const unexpected = logged.filter((message) => !allow?.test(message));
    await context.close();
    for (const message of unexpected) t.diagnostic(message);
    assert.equal(unexpected.length, 0, "the browser logged errors");
  });
  const page = await context.newPage();
  await page.goto(address);
  return page;
}

/** Waits until a condition holds. @param {() => unknown} condition may be async */
export async function until(condition) {
  const deadline = Date.now() + DEADLINE_MS;
  while (!(await condition())) {
    assert.ok(Date.now() < deadline, `still false: ${condition}`);
    await sleep(50);
  }
}

/** Checks that an element can be read without scrolling sideways. @param {import("playwright-core").Locator} element */
export async function onScreen(element) {
  const box = await element.boundingBox();
  const width = element.page().viewportSize()?.width ?? 0;
  assert.ok(box && box.x >= 0 && box.x + box.width <= width, `${element} is at ${JSON.stringify(box)}`);
}

/**
 * Checks the page as it stands: it fits a narrow and a wide screen, passes axe's rules, and has enough contrast in
 * both colour schemes. It saves the four pictures if asked.
 * @param {Page} page @param {string} name
 */
export async function inspect(page, name) {
  if (SCREENSHOTS) await photograph(page, join(SCREENSHOTS, name));
  if (!(await page.evaluate("'axe' in window"))) await page.evaluate(axe.source);
  await display(page, SCREENS.narrow, "dark");
  const narrow = await faults(page, { runOnly: ["color-contrast"] });
  await display(page, SCREENS.wide, "light");
  assert.deepEqual({ name, narrow, wide: await faults(page, {}) }, { name, narrow: [], wide: [] });
}

/**
 * Is inspect for another state of a page that is inspected already. It runs only with screenshots, to save time.
 * @param {Page} page @param {string} name
 */
export async function inspectVariant(page, name) {
  if (SCREENSHOTS) await inspect(page, name);
}

/** @param {Page} page @param {axe.RunOptions} rules */
function faults(page, rules) {
  return page.evaluate(async (options) => {
    const excess = document.documentElement.scrollWidth - innerWidth;
    // The later rows of a table are like its first, and axe is slow.
    const scope = { exclude: ["tbody tr:nth-child(n + 6)"] };
    const { violations } = await axe.run(scope, { ...options, preload: false, resultTypes: ["violations"] });
    const broken = violations.map(({ id, nodes: [node] }) => `${id}: ${node.html}: ${node.failureSummary}`);
    return excess > 0 ? [`${excess} px too wide`, ...broken] : broken;
  }, rules);
}

/** @param {Page} page @param {string} prefix */
async function photograph(page, prefix) {
  for (const [screen, size] of Object.entries(SCREENS)) {
    for (const scheme of /** @type {const} */ (["light", "dark"])) {
      await display(page, size, scheme);
      await page.screenshot({ path: `${prefix}-${screen}-${scheme}.png`, fullPage: true, caret: "initial" });
    }
  }
}

/** @param {Page} page @param {{width: number, height: number}} size @param {"light" | "dark"} colorScheme */
async function display(page, size, colorScheme) {
  await page.setViewportSize(size);
  await page.emulateMedia({ colorScheme });
  await page.evaluate(() => new Promise((drawn) => requestAnimationFrame(() => requestAnimationFrame(drawn))));
}
