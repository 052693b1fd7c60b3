import { url } from "../../lib/api.js";
import { fill, h, patch } from "../../lib/dom.js";
import { ago, bytes, duration, integer, NONE, percent, time } from "../../lib/format.js";
import { href } from "../../lib/router.js";
import { badge, empty, Figures, header, tabs } from "../../ui/parts.js";
import { Table } from "../../ui/table.js";
import { live, sentences } from "./live.js";

/** @import { Page } from "../../lib/router.js" */
/** @import { Column } from "../../ui/table.js" */

/** @type {Record<string, import("../../ui/parts.js").Tone>} of the states of nodes and partitions */
const TONES = {
  up: "ok",
  online: "ok",
  "under-replicated": "warn",
  unreachable: "bad",
  "cut off": "bad",
  down: "bad",
  offline: "bad",
};

const NO_ACKS = "refuses acks=all";

/** @type {Column} */
const STATE = { title: "Status", value: (x) => x.state, cell: (x) => badge(x.state, TONES[x.state] ?? "info") };

/** @type {Column[]} */
export const partitionColumns = [
  {
    title: "Partition",
    value: (p) => `${p.topic}/${p.partition}`,
    link: (p) => href(["topics", p.topic], { partition: p.partition }),
    grow: true,
  },
  { title: "Status", value: (p) => (p.under_min_isr ? `${p.state}, ${NO_ACKS}` : p.state), cell: partitionState },
  { title: "Leader", value: (p) => (p.leader < 0 ? null : p.leader) },
  { title: "Replicas", value: (p) => p.replicas.join(", ") },
  { title: "In sync", value: (p) => p.isr.join(", ") || null },
  { title: "Start", value: (p) => p.start, numeric: true },
  { title: "End", value: (p) => p.end, numeric: true },
  { title: "Size", value: (p) => p.size_bytes, text: (p) => bytes(p.size_bytes), numeric: true },
];

/** @type {Column[]} */
const NODE_COLUMNS = [
  { title: "Node", value: (n) => n.id },
  STATE,
  { title: "Address", value: (n) => n.address, mono: true },
  { title: "Roles", value: (n) => ["controller", "voter", "retiring"].filter((role) => n[role]).join(", ") || null },
  { title: "Rack", value: (n) => n.rack, optional: true },
  { title: "Leads", value: (n) => n.leads, numeric: true },
  { title: "Replicas", value: (n) => n.replicas, numeric: true },
  { title: "Out of sync", value: (n) => n.out_of_sync, numeric: true },
  { title: "Disk used", value: (n) => n.disk_used_bytes, text: disk, numeric: true },
];

/** @type {Column[]} */
const USER_COLUMNS = [
  { title: "User", value: (u) => u.user, link: (u) => href(["cluster", "acls"], { q: `User:${u.user}` }), grow: true },
  {
    title: "Mechanisms",
    value: (u) => u.mechanisms.join(" "),
    cell: (u) =>
      h(
        "span",
        { class: "tagged" },
        u.mechanisms.map((/** @type {string} */ m) => badge(m)),
      ),
  },
];

/** @type {Column[]} */
const ACL_COLUMNS = [
  { title: "Principal", value: (a) => a.principal },
  {
    title: "Permission",
    value: (a) => a.permission,
    cell: (a) => badge(words(a.permission), a.permission === "ALLOW" ? "ok" : "bad"),
  },
  { title: "Operation", value: (a) => words(a.operation) },
  { title: "Resource", value: (a) => words(a.resource) },
  { title: "Name", value: (a) => a.name, mono: true },
  { title: "Pattern", value: (a) => words(a.pattern) },
  { title: "Host", value: (a) => a.host, mono: true },
];

/** @param {Page} page */
export function nodesPage(page) {
  const problems = h("div");
  const id = h("p", { class: "muted" });
  const figures = new Figures([
    ["Nodes up", (c) => `${c.nodes.filter((/** @type {any} */ n) => n.state === "up").length} of ${c.nodes.length}`],
    ["Under-replicated", (c) => partitionCount(c.under_replicated, c, "under-replicated")],
    ["Offline", (c) => partitionCount(c.offline, c, "offline")],
    ["Last backup", (c) => lastBackup(c)],
  ]);
  const table = new Table({ label: "Nodes", columns: NODE_COLUMNS, key: (n) => n.id, page, stacked: true });
  show(page, "Nodes", [problems, figures.el, table.el, id], (cluster) => {
    patch(problems, sentences("bad", cluster.problems));
    patch(id, "Cluster id ", h("code", null, cluster.id));
    figures.update(cluster);
    const unknown = cluster.stale && { leads: null, out_of_sync: null };
    table.update(cluster.nodes.map((/** @type {any} */ n) => ({ ...n, ...unknown })));
  });
}

/** @param {Page} page */
export function partitionsPage(page) {
  const table = new Table({
    label: "Partitions",
    columns: partitionColumns,
    key: (p) => `${p.topic}/${p.partition}`,
    empty: "No partitions yet",
    filter: true,
    page,
  });
  // Those in trouble come first, and the brokers' own last.
  const rank = (/** @type {any} */ p) =>
    4 * ["offline", "under-replicated", "online"].indexOf(p.state) +
    (p.under_min_isr ? 0 : 2) +
    Number(p.topic.startsWith("__"));
  show(page, "Partitions", table.el, (data) => table.update([...data.partitions].sort((a, b) => rank(a) - rank(b))));
}

/** @param {Page} page */
export function usersPage(page) {
  const none = empty("No users with a password", "Add one with ", h("code", null, "millrace user create NAME"), ".");
  const table = new Table({
    label: "Users",
    columns: USER_COLUMNS,
    key: (u) => u.user,
    empty: none,
    filter: true,
    page,
  });
  show(page, "Users", table.el, (data) => table.update(data.users));
}

/** @param {Page} page */
export function aclsPage(page) {
  const none = h("div");
  const table = new Table({
    label: "ACLs",
    columns: ACL_COLUMNS,
    key: (a) => JSON.stringify(a),
    stacked: true,
    empty: none,
    filter: true,
    page,
  });
  show(page, "ACLs", table.el, ({ acls, enforced }) => {
    if (enforced) patch(none, empty("No ACLs yet", "Add one with ", h("code", null, "millrace acl create"), "."));
    else
      patch(
        none,
        empty(
          "Authorization is off",
          "Every client may do everything. A Millrace node enforces ACLs with ",
          h("code", null, "--authorize"),
          ".",
        ),
      );
    table.update(acls);
  });
}

/**
 * Draws one of the cluster's tabs, and keeps it up to date from the resource of the same name.
 * @param {Page} page @param {string} tab @param {import("../../lib/dom.js").Child} content @param {(data: any) => void} update
 */
function show(page, tab, content, update) {
  const links = tabs(
    "Views of the cluster",
    ["Nodes", "Partitions", "Users", "ACLs"].map((name, i) => [
      name,
      href(i ? ["cluster", name.toLowerCase()] : ["cluster"]),
      name === tab,
    ]),
  );
  fill(page.root, header({ title: "Cluster" }), links, live(page, url([tab.toLowerCase()]), content, update));
}

/** @param {any} p */
function partitionState(p) {
  if (p.under_min_isr) return badge(NO_ACKS, "bad");
  return p.error && p.state === "online" ? badge("no answer", "warn") : STATE.cell?.(p);
}

/** @param {number} count @param {{partitions: number, stale?: boolean}} cluster @param {string} state */
function partitionCount(count, { partitions: total, stale }, state) {
  if (stale) return ["unknown", h("small", null, "without a majority")];
  const number = count ? h("a", { href: href(["cluster", "partitions"], { q: state }) }, integer(count)) : "0";
  return [number, h("small", null, `of ${integer(total)} partitions`)];
}

/** @param {{detailed: boolean, backup?: {time?: string, age_ms: number, interval_ms: number}}} cluster */
function lastBackup({ detailed, backup }) {
  if (!detailed) return NONE;
  const schedule = backup?.interval_ms ? `every ${duration(backup.interval_ms / 1000)}` : "backups are off";
  const age = backup?.time ? h("span", { title: time(backup.time) }, ago(0, backup.age_ms)) : "none";
  return [age, h("small", null, schedule)];
}

/** @param {{disk_used_bytes?: number, disk_total_bytes?: number}} node */
function disk({ disk_used_bytes: used = 0, disk_total_bytes: total }) {
  return total ? `${percent(used / total)} of ${bytes(total)}` : NONE;
}

/** @param {string} constant such as DESCRIBE_CONFIGS */
function words(constant) {
  return constant.toLowerCase().replaceAll("_", " ");
}
