import assert from "node:assert/strict";
import { test } from "node:test";
import { decode, encode, match } from "../../../internal/console/web/lib/address.js";
import * as format from "../../../internal/console/web/lib/format.js";
import { layOut, parse, stringify } from "../../../internal/console/web/lib/json.js";
import { eventParser } from "../../../internal/console/web/lib/sse.js";

test("numbers round into the next unit", () => {
  assert.deepEqual([0, 999.4, 999.5, -1234, 999_999, null].map(format.compact), [
    "0",
    "999",
    "1k",
    "-1.23k",
    "1M",
    "–",
  ]);
  assert.deepEqual([0, 0.01, 2.34, 12.6, 5000].map(format.rate), ["0/s", "<0.1/s", "2.3/s", "13/s", "5k/s"]);
  assert.deepEqual([0, 1536, 10 * 2 ** 20].map(format.bytes), ["0 B", "1.5 KiB", "10 MiB"]);
  assert.deepEqual([0, 0.25, 0.9999, 59.7, 3601, 90_061].map(format.duration), [
    "0 s",
    "250 ms",
    "1 s",
    "1 min",
    "1 h",
    "1 d 1 h",
  ]);
});

test("times are in UTC", () => {
  assert.equal(format.time("2026-01-01T01:00:03.25+01:00", true), "2026-01-01 00:00:03.250");
  assert.equal(format.time(9e18), "9000000000000000000");
  assert.equal(format.ago(1000, 66_000), "1 min 5 s ago");
  assert.equal(format.ago(9000, 1000), "just now");
});

test("text is not cut inside a character", () => {
  assert.equal(format.clip("a😀bc", 3), "a…");
});

test("numbers keep every digit", () => {
  const text = '[9223372036854775807,49.90,7,"1.0 \\" 2.0"]';
  assert.equal(stringify(parse(text)), text);
  assert.equal(format.integer(parse(text)[0]).replaceAll("\u202f", " "), "9 223 372 036 854 775 807");
  assert.equal(parse(text)[2], 7);
});

test("values sort as people expect", () => {
  for (const text of ["[null,-9007199254740993,-9007199254740992,2.50,10]", '["t-2","t-10"]']) {
    assert.equal(stringify(parse(text).reverse().sort(format.compare)), text);
  }
});

test("laying JSON out changes only its white space", () => {
  const pieces = layOut('{"b":[1.0,{ }],"1":"{,\\"","b":null}');
  assert.equal(
    pieces.map((piece) => piece.text).join(""),
    '{\n  "b": [\n    1.0,\n    {}\n  ],\n  "1": "{,\\"",\n  "b": null\n}',
  );
});

test("any name survives an address", () => {
  const name = "a/b?c#d %&é";
  const { path, query } = decode(`#/${encode(["groups", name], { q: name, from: 0, none: null })}`);
  assert.deepEqual(match("groups/:name", path), { name });
  assert.equal(match("topics/:name", path), null);
  assert.deepEqual(Object.fromEntries(query), { q: name, from: "0" });
  assert.deepEqual(decode("#/100%").path, ["100%"]);
});

test("events are the same wherever the stream is cut", () => {
  const stream = "event: tap\ndata: 1\n\n: comment\n\ndata:2\ndata: 3\n\ndata: unfinished";
  for (let cut = 0; cut < stream.length; cut++) {
    /** @type {string[]} */
    const events = [];
    const feed = eventParser((name, data) => events.push(`${name}=${data}`));
    feed(stream.slice(0, cut));
    feed(stream.slice(cut));
    assert.deepEqual(events, ["tap=1", "message=2\n3"]);
  }
});

test("a result has its unit, and a long fraction is rounded", () => {
  assert.equal(format.quantity(-1234.5, "$"), "-$1\u202f234.50");
  assert.equal(format.quantity(50.900000000000006, "%"), "50.90%");
  assert.equal(format.quantity(0.000123456, "ms"), "0.000123\u00a0ms");
  assert.equal(format.quantity(null, "$"), format.NONE);
});
