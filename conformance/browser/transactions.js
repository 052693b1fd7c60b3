// A transactional producer, which the millrace program lacks. It speaks Kafka's protocol to a log of one broker.

import assert from "node:assert/strict";
import { connect } from "node:net";
import { until } from "./harness.js";

/** The errors of a broker that is not ready: no leader, no coordinator, or the last transaction is still ending. */
const RETRIABLE = [3, 6, 14, 15, 16, 51];

/** @param {number} bytes @param {number} n */
const int = (bytes, n) =>
  Buffer.from(
    BigInt.asUintN(8 * bytes, BigInt(n))
      .toString(16)
      .padStart(2 * bytes, "0"),
    "hex",
  );
/** @param {string} s */
const text = (s) => Buffer.concat([int(2, s.length), Buffer.from(s)]);

/** Returns a producer that writes to partition 0 of a topic. @param {string} broker @param {string} id @param {string} topic */
export async function transactional(broker, id, topic) {
  /** @param {number} key @param {number} version @param {Buffer[]} body @param {number} errorAt in the response */
  async function ask(key, version, body, errorAt) {
    /** @type {Buffer} */
    let response = Buffer.alloc(0);
    await until(async () => {
      response = await exchange(broker, Buffer.concat([int(2, key), int(2, version), int(4, 1), text(""), ...body]));
      return !RETRIABLE.includes(response.readInt16BE(errorAt));
    });
    assert.equal(response.readInt16BE(errorAt), 0, `the error code of request ${key}`);
    return response;
  }
  await ask(10, 1, [text(id), int(1, 1)], 4); // FindCoordinator
  const producer = (await ask(22, 0, [text(id), int(4, 600_000)], 4)).subarray(6, 16); // InitProducerId: id and epoch
  const partition = Buffer.concat([int(4, 1), text(topic), int(4, 1), int(4, 0)]);
  let sequence = 0;
  return {
    /** @param {string} value short ASCII */
    async write(value) {
      await ask(24, 0, [text(id), producer, partition], 4 + partition.length); // AddPartitionsToTxn
      const records = batch(producer, sequence++, value);
      const head = [text(id), int(2, -1), int(4, 30_000), partition];
      await ask(0, 3, [...head, int(4, records.length), records], partition.length); // Produce
    },
    /** @param {boolean} commit */
    end: (commit) => ask(26, 0, [text(id), producer, int(1, Number(commit))], 4), // EndTxn
  };
}

/** Returns the body of the response. @param {string} broker @param {Buffer} request */
async function exchange(broker, request) {
  const [host, port] = broker.split(":");
  const socket = connect(Number(port), host);
  socket.write(Buffer.concat([int(4, request.length), request]));
  let received = Buffer.alloc(0);
  for await (const chunk of socket) {
    received = Buffer.concat([received, chunk]);
    if (received.length >= 4 && received.length >= 4 + received.readInt32BE(0)) break;
  }
  return received.subarray(8);
}

/** Returns a transactional batch of one record without a key. @param {Buffer} producer @param {number} sequence @param {string} value */
function batch(producer, sequence, value) {
  const record = [2 * (value.length + 6), 0, 0, 0, 1, 2 * value.length, ...Buffer.from(value), 0]; // zigzag varints
  const now = int(8, Date.now());
  const head = [int(2, 0x10), int(4, 0), now, now, producer, int(4, sequence), int(4, 1)];
  const body = Buffer.concat([...head, Buffer.from(record)]);
  return Buffer.concat([int(8, 0), int(4, body.length + 9), int(4, -1), int(1, 2), int(4, crc32c(body)), body]);
}

/** @param {Buffer} bytes */
function crc32c(bytes) {
  let crc = -1;
  for (const byte of bytes) {
    crc ^= byte;
    for (let bit = 0; bit < 8; bit++) crc = (crc >>> 1) ^ (crc & 1 ? 0x82f63b78 : 0);
  }
  return ~crc;
}
