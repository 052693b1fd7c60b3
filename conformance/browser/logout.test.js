// Explore kept its rows, and a dialog its names, after the login had ended elsewhere.

import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { directory, millrace, open, start } from "./harness.js";

const PASSWORD = "correct horse battery";

test("the end of a login empties every page", async (t) => {
  const dir = directory();
  const password = join(dir, "password");
  writeFileSync(password, PASSWORD, { mode: 0o600 });
  const flags = "--data data --listen SASL_PLAINTEXT://127.0.0.1:0 --first-user anna --first-user-password-file";
  const server = await start(["server", ...flags.split(" "), password], dir);
  const anna = ["--brokers", await server.printed(/listening on (\S+)/), "--user", "anna", "--password-file", password];
  millrace(["produce", "salaries", ...anna], '{"who":"Zebedee"}');
  millrace(["group", "seek", "billing", "--to", "start", "--topic", "salaries", ...anna]);
  millrace(["user", "create", "bob", "--new-password-file", password, ...anna]);

  const explore = await open(t, `${server.url}/#/explore?source=salaries`, { allow: /status of 401/ });
  const group = await explore.context().newPage();
  const other = await explore.context().newPage();
  /** @type {Record<string, () => Promise<unknown>>} */
  const ends = {
    "a logout in another tab": async () => {
      await other.goto(`${server.url}/#/health`);
      await other.getByRole("button", { name: "Log out" }).click();
    },
    "the user's deletion": async () => millrace(["user", "delete", "bob", ...anna]),
  };
  for (const [name, end] of Object.entries(ends)) {
    await t.test(name, async () => {
      await explore.getByLabel("User").fill("bob");
      await explore.getByLabel("Password").fill(PASSWORD);
      await explore.keyboard.press("Enter");
      await explore.getByText("Zebedee").first().waitFor();
      await group.goto(`${server.url}/#/groups/billing`);
      await group.reload();
      await group.getByRole("button", { name: /^Reset offsets/ }).click();
      await group.getByRole("dialog").waitFor();
      await end();
      for (const page of [explore, group]) {
        await page.getByLabel("Password").waitFor();
        await page.locator("dialog").waitFor({ state: "detached" });
        assert.doesNotMatch(await page.content(), /Zebedee|salaries|billing/);
      }
    });
  }
});
