import { url } from "../../lib/api.js";
import { fill, h, patch, set } from "../../lib/dom.js";
import { integer, NONE, plural } from "../../lib/format.js";
import { href } from "../../lib/router.js";
import { Chart } from "../../ui/chart.js";
import { badge, button, empty, Figures, header, notice, section } from "../../ui/parts.js";
import { Table } from "../../ui/table.js";
import { groupURL, live, sentences, sum } from "./live.js";
import { openReset } from "./reset.js";

/** @import { Page } from "../../lib/router.js" */
/** @import { Column } from "../../ui/table.js" */
/** @typedef {{topic: string, partition: number, lag: number | null, deleted_uncommitted?: number, error?: string}} GroupPartition */
/** @typedef {{group: string, type: string, state: string, pipeline: boolean, members: unknown[], partitions: GroupPartition[]}} Group */

const HISTORY_MS = 10 * 60_000;

/** @type {Column[]} */
const GROUP_COLUMNS = [
  { title: "Name", value: (g) => g.group, cell: groupName, grow: true },
  { title: "State", value: (g) => g.state, cell: stateBadge },
  { title: "Protocol", value: protocol, optional: true },
  { title: "Topics", value: (g) => g.topics.join(", ") || null, optional: true },
  { title: "Lag", value: (g) => g.lag, numeric: true },
];

/** @type {Column[]} */
const MEMBER_COLUMNS = [
  { title: "Client", value: (m) => m.client_id },
  { title: "Host", value: (m) => m.host.replace(/^\//, ""), optional: true },
  { title: "Member", value: (m) => m.instance_id ?? m.id, mono: true, optional: true },
  { title: "Partitions", value: assignment, grow: true },
];

/** @param {Page} page */
export function groupsPage(page) {
  fill(page.root, header({ title: "Groups" }), groupList(page));
}

/** Lists all groups, or those of a topic with their lag in it. @param {Page} page @param {string} [topic] */
export function groupList(page, topic) {
  const table = new Table({
    label: "Groups",
    columns: GROUP_COLUMNS.filter((column) => !topic || column.title !== "Topics"),
    key: (g) => g.group,
    empty: topic
      ? "No group has committed offsets in this topic"
      : empty("No groups found", "A group appears when a consumer joins it."),
    filter: true,
    page,
    sort: "Name",
  });
  return live(page, url(["groups"], { topic }), table.el, (data) => table.update(data.groups), 2000);
}

/** @param {Page} page */
export function groupPage(page) {
  /** @type {Group} */
  let group;
  const badges = h("span", { class: "tagged" });
  const outcome = h("div");
  const losses = h("div");
  const done = (/** @type {number} */ n) =>
    fill(outcome, notice("ok", `The offsets of ${plural(n, "partition")} were reset.`));
  const reset = set(
    button("Reset offsets…", () => openReset(group, done)),
    { hidden: true },
  );
  const figures = new Figures([
    ["Lag in offsets", totalLag],
    ["Members", (g) => integer(g.members.length)],
    ["Partitions", (g) => integer(g.partitions.length)],
    ["Protocol", protocol],
    ["Assignor", (g) => g.assignor ?? NONE],
    ["Coordinator", (g) => `node ${g.coordinator}`],
  ]);
  const chart = new Chart({ label: "Lag by topic" });
  const history = lagHistory();
  const offsetsBox = h("div");
  /** @type {Table<any>} */
  let offsets;
  const members = new Table({
    label: "Members",
    columns: MEMBER_COLUMNS,
    key: (m) => m.id,
    empty: "No consumer is connected",
  });

  /** @param {Group} data */
  function update(data) {
    if (data.type !== group?.type) {
      offsets = offsetTable(page, data.type === "share");
      fill(offsetsBox, offsets.el);
    }
    group = data;
    reset.hidden = group.partitions.length === 0;
    patch(badges, stateBadge(group), group.pipeline && badge("pipeline"));
    patch(losses, deletedUncommitted(group.partitions));
    figures.update(group);
    chart.update(history(group.partitions, Date.now()));
    offsets.update(group.partitions);
    members.update(group.members);
  }
  const lag = section("Lag in offsets", h("div", { class: "card" }, chart.el));
  const content = [losses, figures.el, lag, section("Offsets", offsetsBox), section("Members", members.el)];
  fill(
    page.root,
    header({ title: page.params.group, crumbs: [["Groups", href(["groups"])]], badges, actions: reset }),
    outcome,
    live(page, groupURL(page.params.group), content, update, 1000),
  );
}

/** A partition of a share group has no single client. @param {Page} page @param {boolean} share */
function offsetTable(page, share) {
  /** @type {Column[]} */
  const columns = [
    { title: "Partition", value: (p) => `${p.topic}/${p.partition}`, cell: nextRecordLink, grow: true },
    { title: "Client", value: (p) => p.client_id, optional: true },
    { title: "Start", value: (p) => p.start, numeric: true, optional: true },
    { title: share ? "First unfinished" : "Committed", value: (p) => p.committed, numeric: true },
    { title: "End", value: (p) => p.end, numeric: true, optional: true },
    { title: "Lag", value: (p) => p.lag, numeric: true },
  ];
  return new Table({
    label: "Offsets",
    columns: columns.filter((column) => !share || column.title !== "Client"),
    key: (p) => `${p.topic}/${p.partition}`,
    empty: "No committed offsets",
    page,
  });
}

/** Returns a function that adds a sample and returns each topic's line, the highest first. */
function lagHistory() {
  /** @type {Map<string, number[][]>} */
  const lines = new Map();
  return (/** @type {GroupPartition[]} */ partitions, /** @type {number} */ now) => {
    /** @type {Map<string, number>} */
    const lags = new Map();
    // Without one partition the sum would look like progress, so such a topic gets no sample.
    for (const p of partitions)
      if (p.error || p.lag !== null)
        lags.set(p.topic, (lags.get(p.topic) ?? 0) + (p.error ? Number.NaN : Number(p.lag)));
    const series = [...lags].map(([name, lag]) => {
      const points = [...(lines.get(name) ?? []), [now, lag]].filter(
        ([at, y]) => at > now - HISTORY_MS && !Number.isNaN(y),
      );
      lines.set(name, points);
      return { name, points, lag: lag || 0 };
    });
    return series.filter((s) => s.points.length).sort((a, b) => b.lag - a.lag);
  };
}

/** @param {GroupPartition[]} partitions */
function deletedUncommitted(partitions) {
  const hit = partitions.filter((p) => p.deleted_uncommitted);
  if (!hit.length) return null;
  const where = hit.length === 1 ? `${hit[0].topic}/${hit[0].partition}` : plural(hit.length, "partition");
  const offsets = plural(sum(hit.map((p) => p.deleted_uncommitted)), "offset");
  return sentences("warn", [
    `the log has deleted ${offsets} of ${where} that the group had not committed`,
    "they are no lag, and are lost to the group unless a member has fetched them",
  ]);
}

/** @param {any} g */
function totalLag(g) {
  const partial = g.lag !== null && g.partitions.some((/** @type {GroupPartition} */ p) => p.error);
  return `${partial ? "≥ " : ""}${integer(g.lag)}`;
}

/** @param {Group} g */
function groupName(g) {
  return h(
    "span",
    { class: "tagged" },
    h("a", { href: href(["groups", g.group]) }, g.group),
    g.pipeline && badge("pipeline"),
  );
}

/** @param {Group} g */
function stateBadge({ state }) {
  return badge(state || "Unknown", state === "Stable" ? "ok" : /^(Empty|Dead|)$/.test(state) ? "idle" : "info");
}

/** @param {any} g */
function protocol(g) {
  return g.type === "consumer" ? "KIP-848" : g.type;
}

/** @param {any} p */
function nextRecordLink(p) {
  const next = href(["topics", p.topic], { partition: p.partition, from: p.committed?.toString() });
  const link = h("a", { href: next, title: "Show the records that the group reads next" }, `${p.topic}/${p.partition}`);
  const unavailable = p.error && set(badge("unavailable", "warn"), { title: p.error });
  const deleted = p.deleted_uncommitted && badge(`${integer(p.deleted_uncommitted)} deleted, not committed`, "warn");
  return h("span", { class: "tagged" }, link, unavailable, deleted);
}

/** @param {{assigned: Record<string, number[]>, hidden_partitions?: number}} member */
function assignment({ assigned, hidden_partitions: hidden }) {
  const shown = Object.entries(assigned).map(([topic, numbers]) => `${topic}: ${numbers.join(", ")}`);
  return [...shown, ...(hidden ? [`${hidden} of topics that you may not see`] : [])].join("; ") || null;
}
