import { get, poll, url } from "../../lib/api.js";
import { fill, h, patch, setText } from "../../lib/dom.js";
import { bytes, duration, integer, NONE, plural } from "../../lib/format.js";
import { href } from "../../lib/router.js";
import { badge, empty, failure, header, tabs } from "../../ui/parts.js";
import { Table } from "../../ui/table.js";
import { exploreLink } from "../explore/parts.js";
import { partitionColumns } from "./cluster.js";
import { groupList } from "./groups.js";
import { checkbox, difference, live, sum } from "./live.js";
import { Viewer } from "./viewer.js";

/** @import { Page } from "../../lib/router.js" */
/** @import { Column } from "../../ui/table.js" */

/** @type {Column[]} */
const TOPIC_COLUMNS = [
  { title: "Name", value: (t) => t.name, cell: topicName, grow: true },
  { title: "Partitions", value: (t) => t.partitions, numeric: true, optional: true },
  { title: "Replicas", value: (t) => t.replicas, numeric: true, optional: true },
  { title: "Records", value: (t) => t.committed_records ?? t.records, cell: recordCount, numeric: true },
  { title: "Size", value: (t) => t.size_bytes, text: (t) => bytes(t.size_bytes), numeric: true },
];

/** @type {Column[]} */
const TIERED_PARTITION_COLUMNS = [
  ...partitionColumns.map((column) => (column.title === "Size" ? { ...column, title: "Local" } : column)),
  { title: "Tiered", value: (p) => p.tier?.size_bytes, text: (p) => bytes(p.tier?.size_bytes), numeric: true },
  {
    title: "Upload lag",
    value: (p) => p.tier?.upload_lag_ms,
    text: (p) => duration(p.tier && p.tier.upload_lag_ms / 1000),
    numeric: true,
  },
];

/** @type {Column[]} */
const SETTING_COLUMNS = [
  { title: "Setting", value: (s) => s.name, cell: settingName, mono: true },
  { title: "Value", value: (s) => s.value, cell: settingValue, grow: true },
];

/** @param {Page} page */
export function topicsPage(page) {
  /** @type {{internal: boolean}[]} */
  let topics = [];
  const label = h("span", null, "Show internal");
  const table = new Table({
    label: "Topics",
    columns: TOPIC_COLUMNS,
    key: (t) => t.name,
    empty: empty("No topics yet", "Create one with ", h("code", null, "millrace topic create NAME"), "."),
    filter: true,
    page,
    sort: "Name",
    tools: checkbox(label, page.query.has("internal"), (shown) => {
      page.setQuery({ internal: shown ? "1" : null });
      draw({ topics });
    }),
  });
  /** @param {{topics: typeof topics}} data */
  function draw(data) {
    topics = data.topics;
    setText(label, `Show internal (${integer(topics.filter((t) => t.internal).length)})`);
    table.update(topics.filter((t) => !t.internal || page.query.has("internal")));
  }
  fill(page.root, header({ title: "Topics" }), live(page, url(["topics"]), table.el, draw));
}

/** @type {Record<string, (page: Page, topic: string, partitions: any[]) => Node[]>} */
const TABS = {
  Records: (page, topic, partitions) => new Viewer(page, topic, partitions.length).parts,
  Partitions: partitionsTab,
  Groups: groupList,
  Settings: settingsTab,
};

/** @param {Page} page */
export async function topicPage(page) {
  const { topic, tab = "records" } = page.params;
  const names = Object.keys(TABS);
  const current = names.find((name) => name.toLowerCase() === tab);
  const about = h("span", null, "Loading…");
  const head = { title: topic, crumbs: [["Topics", href(["topics"])]] };
  fill(page.root, header({ ...head, about, actions: exploreLink({ source: topic }, "Explore this topic") }));
  try {
    if (!current) throw new Error(`A topic has no view “${tab}”.`);
    const first = await get(url(["topics", topic]), page.signal);
    setText(about, summary(first));
    const gone = h("div");
    /** @param {any} data @param {Error} [error] */
    const update = (data, error) => {
      setText(about, data ? summary(data) : "");
      patch(gone, error && current === "Records" && failure(error)); // the other views refresh themselves
    };
    poll(url(["topics", topic]), page.signal, update, { everyMs: 5000, onError: (error) => update(null, error) });
    const link = (/** @type {string} */ name) =>
      href(name === names[0] ? ["topics", topic] : ["topics", topic, name.toLowerCase()]);
    page.root.append(
      tabs(
        "Views of the topic",
        names.map((name) => [name, link(name), name === current]),
      ),
      gone,
      ...TABS[current](page, topic, first.partitions),
    );
  } catch (error) {
    if (!page.signal.aborted) fill(page.root, header(head), failure(error));
  }
}

/** @param {Page} page @param {string} topic @param {any[]} partitions */
function partitionsTab(page, topic, partitions) {
  const columns = partitions.some((p) => p.tier) ? TIERED_PARTITION_COLUMNS : partitionColumns;
  const table = new Table({ label: "Partitions", columns, key: (p) => p.partition, page });
  return live(page, url(["topics", topic]), table.el, (data) => table.update(data.partitions), 2000);
}

/** @param {Page} page @param {string} topic */
function settingsTab(page, topic) {
  const table = new Table({ label: "Settings", columns: SETTING_COLUMNS, key: (s) => s.name, filter: true, page });
  /** @param {{settings: {overridden: boolean}[]}} data */
  const update = ({ settings }) =>
    table.update(settings.toSorted((a, b) => Number(b.overridden) - Number(a.overridden)));
  return live(page, url(["topics", topic, "settings"]), table.el, update);
}

/** Where the records are not counted, the offsets are their upper bound. @param {any} t */
function recordCount({ committed_records: counted, records: offsets }) {
  if (counted != null || !offsets) return integer(counted ?? offsets);
  return h("span", { title: "Offsets, which include transaction markers" }, `≤ ${integer(offsets)}`);
}

/** @param {{partitions: any[], committed_records?: number}} topic */
function summary({ partitions, committed_records: counted }) {
  const offsets = sum(partitions.map((p) => difference(p.end, p.start)));
  const size = sum(partitions.map((p) => p.size_bytes));
  const tiered = sum(partitions.map((p) => p.tier?.size_bytes ?? null));
  const facts = [plural(partitions.length, "partition"), plural(partitions[0].replicas.length, "replica")];
  if (counted != null) facts.push(plural(counted, "record"));
  else if (offsets !== null) facts.push(plural(offsets, "offset"));
  if (tiered !== null) facts.push(`${bytes(size)} local`, `${bytes(tiered)} tiered`);
  else if (size !== null) facts.push(bytes(size));
  return facts.map((fact) => fact.replace(" ", "\u00a0")).join(" · ");
}

/** @param {any} t */
function topicName(t) {
  return h(
    "span",
    { class: "tagged" },
    h("a", { href: href(["topics", t.name]) }, t.name),
    t.internal && badge("internal"),
    t.tiered_bytes != null && badge(`${bytes(t.tiered_bytes)} tiered`),
    t.offline > 0 && badge(`${t.offline} offline`, "bad"),
    t.under_replicated > 0 && badge(`${t.under_replicated} under-replicated`, "warn"),
  );
}

/** On a narrow screen a name breaks after a dot. @param {{name: string}} setting */
function settingName({ name }) {
  return h(
    "span",
    { class: "dotted" },
    name.split(/(?<=\.)/).map((word) => h("span", null, word)),
  );
}

/** @param {{name: string, value: string | null, overridden: boolean}} setting */
function settingValue({ name, value, overridden }) {
  const hint = inUnits(name, Number(value));
  return h(
    "span",
    { class: "tagged" },
    h("code", null, value || NONE),
    hint && h("span", { class: "muted" }, hint),
    overridden && badge("overridden", "info"),
  );
}

/** Returns a setting's length of time or size as people say it. @param {string} name @param {number} n */
function inUnits(name, n) {
  if (n > Number.MAX_SAFE_INTEGER || (n === -1 && name.startsWith("retention."))) return "unlimited";
  if (name.endsWith(".ms") && n >= 1000) return duration(n / 1000);
  return name.endsWith(".bytes") && n >= 1024 ? bytes(n) : null;
}
