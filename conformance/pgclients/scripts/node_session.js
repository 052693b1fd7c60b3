// node-postgres: every parameter is untyped text.
const { inspect } = require("node:util");
const { Client, Pool } = require("pg");
const Cursor = require("pg-cursor");

const endless = "SELECT count(*) FROM sales a, sales b, sales c, sales d WHERE a.id + b.id + c.id + d.id = 0";
const client = new Client();

function check(name, ...lines) {
  console.log("==", name);
  for (const line of lines) console.log(inspect(line, { depth: null, sorted: true, breakLength: Infinity, compact: true }));
}

const rows = async (text, ...values) => (await client.query({ text, values, rowMode: "array" })).rows;
const refused = async (name, text, ...values) => check(name, await rows(text, ...values).then(() => "no error", (error) => error.code));

async function values() {
  const all = await client.query("SELECT * FROM things ORDER BY id");
  check("values", ...all.rows);
  check("columns", all.command, all.rowCount, ...all.fields.map((f) => [f.name, f.dataTypeID, f.dataTypeSize, f.dataTypeModifier, f.format]));
  check("intervals", ...(await rows("SELECT at - $1::timestamptz FROM things ORDER BY id", "2026-01-01 00:00Z")));
}

async function parameters() {
  const found = [];
  for (const [condition, ...given] of [
    ["id = $1", 4],
    ["n = $1", -(2n ** 63n)],
    ["ok = $1", true],
    ["ratio = $1", -1e-7],
    ["price = $1", 12.3],
    ["raw = $1", Buffer.from([0, 255, 16])],
    ["day = $1", "2026-01-31"],
    ["day = $1", new Date("2000-01-01")],
    ["at = $1", new Date("2026-07-01T12:34:56.789Z")],
    ["at > $1::timestamptz - $2::interval", "2026-07-02", "1 day"],
    ["n = $1", null],
    ["id = ANY($1)", [1, 3]],
    ["id <> ALL($1::int[])", [1, 3]],
    ["id = ANY($1)", []],
    ["name = ANY($1)", ["plain", 'a"b', null]],
    ["tags = $1", ["a", "b"]],
    ["doc ->> 'b' = $1::jsonb ->> 'b'", { b: "x" }],
    ["name ILIKE '%' || $1 || '%'", "ZO"],
    ["name = $1", "'; DROP TABLE things; -- $1"],
    ["name = $1 OR name = $2", "' OR ''='", "\\' OR true --"],
  ]) {
    found.push([condition, (await rows(`SELECT id FROM things WHERE ${condition} ORDER BY id`, ...given)).flat()]);
  }
  check("parameters", ...found);
  check("a limit", await rows("SELECT id FROM sales ORDER BY id LIMIT $1 OFFSET $2", 2, 10));
  await refused("a limit that is no number", "SELECT id FROM sales LIMIT $1", "1; SELECT 2");
  await refused("too few parameters", "SELECT id FROM sales WHERE id IN ($1, $2)", 1);
  await refused("too many parameters", "SELECT id FROM sales WHERE id = $1", 1, 2);
  await refused("two statements with parameters", "SELECT $1::text; SELECT 2", 1);
  await refused("a zero byte", "SELECT $1::text", "a\0b");
  for (const id of [1, 2]) {
    check(`a named statement ${id}`, (await client.query({ name: "sale", text: "SELECT * FROM sales WHERE id = $1", values: [id] })).rows);
  }
}

async function session() {
  check("only a comment", (await client.query("-- ping")).command);
  check("several statements", (await client.query("SELECT true AS a; SET TIME ZONE 'UTC'; SHOW TimeZone")).map((r) => [r.command, r.rows]));
  const cursor = client.query(new Cursor("SELECT id FROM sales WHERE city = $1 ORDER BY id", ["Oslo"]));
  check("a cursor", await cursor.read(2), (await cursor.read(300)).length, await cursor.read(1));
  await cursor.close();
  await rows("BEGIN");
  await refused("a write", "INSERT INTO totals VALUES ($1, 1, 1)", "Rome");
  await refused("a failed transaction", "SELECT 1");
  check("its commit", (await client.query("COMMIT")).command);
  check("the end", await rows("SELECT count(*) FROM totals"));
}

async function pools() {
  const pool = new Pool({ max: 4 });
  const answers = await Promise.all([1, 2, 3, 4, 5, 6, 7, 8].map((id) => pool.query("SELECT amount FROM sales WHERE id = $1", [id])));
  check("a pool", answers.map((answer) => answer.rows[0].amount));
  await pool.end();
  const hasty = new Pool({ statement_timeout: 300 });
  check("a timeout from the start", await hasty.query(endless).catch((error) => error.code));
  await hasty.end();
}

async function main() {
  await client.connect();
  for (const part of [values, parameters, session, pools]) await part();
  await client.end();
}

main();
