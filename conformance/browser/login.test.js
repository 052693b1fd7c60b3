import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { test } from "node:test";
import { directory, inspect, inspectVariant, open, start } from "./harness.js";

const PASSWORD = "correct horse battery";

test("a password or a token opens the console", async (t) => {
  const dir = directory();
  writeFileSync(join(dir, "password"), PASSWORD, { mode: 0o600 });
  const flags =
    "--data data --listen SASL_PLAINTEXT://127.0.0.1:0 --first-user anna --first-user-password-file password";
  const server = await start(["server", ...flags.split(" ")], dir);
  const page = await open(t, `${server.url}/#/pipelines?q=sh`, { allow: /status of 401/ });
  await page.getByLabel("User").waitFor();
  await page.keyboard.type("anna");
  await page.keyboard.press("Tab");
  await page.keyboard.type("wrong\n");
  await page.getByRole("alert").getByText("the password is wrong").waitFor();
  await inspect(page, "login");
  await page.getByLabel("Password").fill(PASSWORD);
  await page.keyboard.press("Enter");
  await page.getByText("No pipelines yet").waitFor();
  assert.equal(await page.getByRole("searchbox").inputValue(), "sh");
  await inspectVariant(page, "no-pipelines");

  // A run with credentials of its own has a token.
  const brokers = await server.printed(/listening on (\S+)/);
  const login = "--user anna --password-file password".split(" ");
  const run = await start(["run", resolve("testdata/shop.yaml"), "--brokers", brokers, ...login], dir);
  const link = readFileSync(resolve(dir, await run.printed(/(\S+\.link)/)), "utf8");
  const owner = await open(t, link);
  await owner.getByText("shop", { exact: true }).waitFor();
  assert.doesNotMatch(owner.url(), /token/);

  await page.getByRole("link", { name: "shop" }).click();
  await page.getByText("belongs to another process").waitFor();
  await inspectVariant(page, "remote");
  await page.getByRole("button", { name: "Log out" }).click();
  await page.getByLabel("User").waitFor();
});
