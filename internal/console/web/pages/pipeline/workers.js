// The tab "Workers": who runs which shard, with what share and lag, and whom the others wait for.

import { h } from "../../lib/dom.js";
import { ago, duration, integer, NONE, time } from "../../lib/format.js";
import { badge, notice, section } from "../../ui/parts.js";
import { Table } from "../../ui/table.js";
import { linkTo } from "./model.js";
import { stateBadge } from "./status.js";

/** @import { Page } from "../../lib/router.js" */
/** @import { Pipeline, Shard, Worker } from "./model.js" */

/** Reports whether there is more to show than one worker with everything. @param {Pipeline} pipeline */
export function isShared({ workers = [], shards = [] }) {
  return workers.length > 1 || shards.length > 1;
}

/** @param {Page} page @returns {{el: HTMLElement, update: (pipeline: Pipeline) => void}} */
export function workersPart(page) {
  /** @type {Pipeline} */
  let now;
  /** @param {"state_partitions" | "input_partitions"} kind @param {Shard} shard */
  function share(kind, shard) {
    const all = (now.shards ?? []).reduce((sum, other) => sum + (other[kind] ?? 0), 0);
    return all ? `${shard[kind] ?? 0} of ${all}` : kind === "state_partitions" ? "all" : NONE;
  }
  /** @type {Table<Shard>} */
  const shards = new Table({
    label: "Shards",
    stacked: true,
    key: (s) => s.shard,
    empty: "Its shards are not shown. That needs read on the pipeline's topics .splits and .shards.",
    columns: [
      { title: "Shard", value: (s) => s.shard, numeric: true },
      { title: "Worker", value: (s) => s.worker, cell: (s) => workerLink(page, now, s.worker) },
      { title: "Status", cell: (s) => shardBadge(now, s), grow: true },
      { title: "Epoch", value: (s) => s.epoch, numeric: true },
      { title: "Last commit", value: (s) => s.last_commit, text: (s) => ago(s.last_commit), numeric: true },
      { title: "State partitions", cell: (s) => share("state_partitions", s), numeric: true },
      { title: "Input partitions", cell: (s) => share("input_partitions", s), numeric: true },
      { title: "Rows since rebalance", value: (s) => s.rows_in, text: (s) => integer(s.rows_in), numeric: true },
      { title: "Lag, rows", value: (s) => s.lag_rows, numeric: true },
      { title: "Lag, time", value: (s) => s.lag_seconds, text: (s) => duration(s.lag_seconds), numeric: true },
      { title: "Watermark (UTC)", value: (s) => s.watermark, text: (s) => time(s.watermark), numeric: true },
      { title: "Standbys", value: (s) => s.standbys?.join(", "), optional: true },
    ],
  });
  /** @type {Table<Worker>} */
  const workers = new Table({
    label: "Workers",
    stacked: true,
    key: (w) => w.name,
    empty: "No workers",
    columns: [
      { title: "Worker", value: (w) => w.name, cell: (w) => workerLink(page, now, w.name) },
      { title: "Status", value: (w) => w.state, cell: ({ state }) => (state ? stateBadge({ state }) : NONE) },
      { title: "Host", value: (w) => w.host, optional: true },
      { title: "Role", value: role, grow: true },
      { title: "Version", value: (w) => w.version, mono: true },
      { title: "Build", value: (w) => w.build, mono: true, optional: true },
      { title: "Console", value: (w) => w.console, mono: true, optional: true },
    ],
  });
  const sections = [section("Shards", shards.el), section("Workers", workers.el)];
  return {
    el: h("div", { class: "stack" }, sections),
    update(pipeline) {
      now = pipeline;
      for (const el of sections) el.hidden = pipeline.state === "unknown";
      shards.update(pipeline.shards ?? []);
      workers.update(pipeline.workers ?? []);
    },
  };
}

/** Returns whom the others wait for, or null. @param {Page} page @param {Pipeline} pipeline */
export function waitingNotice(page, pipeline) {
  const { waiting, shards = [] } = pipeline;
  if (!waiting) return null;
  const awaited = shards
    .filter((s) => waiting.for_shards.includes(s.shard))
    .flatMap((s, i) => [i > 0 && " and ", `shard ${s.shard} (`, workerLink(page, pipeline, s.worker), ")"]);
  return notice(
    "warn",
    h("b", null, `The others have waited ${duration(waiting.seconds)}`),
    " for ",
    awaited,
    ". If a worker has died or frozen, its shard moves when its session expires.",
  );
}

/**
 * Returns a worker's name, as a link to this page at its console if it has one.
 * @param {Page} page @param {Pipeline} pipeline @param {string} [name]
 */
function workerLink(page, pipeline, name) {
  if (name == null) return "no worker";
  if (name === pipeline.worker) return `${name}, this one`;
  const origin = pipeline.workers?.find((w) => w.name === name)?.console;
  const here = linkTo(page, { view: page.query.get("view") });
  return origin && origin !== location.origin ? h("a", { href: `${origin}/${here}`, title: origin }, name) : name;
}

/** @param {Pipeline} pipeline @param {Shard} shard */
function shardBadge({ waiting, workers = [] }, { shard, worker, draining }) {
  if (waiting?.for_shards.includes(shard)) return badge("holds up the others", "warn");
  if (worker == null) return badge("no worker", "idle");
  if (waiting) return badge("waiting", "idle");
  const state = workers.find((w) => w.name === worker)?.state ?? "running";
  return draining ? badge("draining", "info") : stateBadge({ state });
}

/** @param {Worker} worker */
function role({ shards = [], standby_reason: why }) {
  if (shards.length) return `${shards.length > 1 ? "shards" : "shard"} ${shards.join(", ")}`;
  return why ? `standby: ${why}` : "standby";
}
