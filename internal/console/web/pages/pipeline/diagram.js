import { h, onResize, patch, set, setText, svg } from "../../lib/dom.js";
import { compact, percent, rate } from "../../lib/format.js";
import { curve, layout } from "../../lib/layout.js";
import { icon } from "../../ui/parts.js";
import { Viewport } from "../../ui/viewport.js";
import { ERROR_PORT, edgeName, isOver, isRejects } from "./model.js";
import { rejectBadges } from "./status.js";

/** @import { Point } from "../../lib/layout.js" */
/** @import { Edge, Graph, GraphNode, NodeStats, Stats } from "./model.js" */

const LABEL = { width: 60, height: 34 };
const DOWN_BELOW_PX = 720; // on a narrower screen the rows flow from top to bottom
const LOADED = 0.5; // the share of time from which a node is marked as busy or waiting
const MAX_ANIMATED_EDGES = 60; // the browser repaints them all for each step

/** @type {Record<string, Point>} */
const ARROW_KEYS = {
  ArrowLeft: { x: -1, y: 0 },
  ArrowRight: { x: 1, y: 0 },
  ArrowUp: { x: 0, y: -1 },
  ArrowDown: { x: 0, y: 1 },
};

/** @typedef {{subject: GraphNode | Edge, el: HTMLElement, at: Point}} Item a node, or the label of an edge */

/**
 * Diagram draws a pipeline's graph. Nodes and the labels of edges are links that lie over an SVG of the edges. They
 * are built once; an update changes only text and classes. Together they are one stop for the Tab key, and the arrow
 * keys move between them.
 */
export class Diagram {
  #graph;
  #nodes;
  #stage;
  #edges;
  #wires;
  #viewport;
  /** @type {Item[]} */
  #items;
  /** @type {Item} the stop for the Tab key */
  #current;
  /** @type {boolean | undefined} */
  #down;

  /** @param {Graph} graph @param {(query: Record<string, string>) => string} link */
  constructor(graph, link) {
    this.#graph = graph;
    this.#nodes = errorsLast(graph).map((node) => nodeItem(node, link({ node: node.id })));
    this.#edges = graph.edges.map((edge) => edgeItem(edge, edgeName(graph, edge), link({ edge: edge.id })));
    this.#items = [...this.#nodes, ...this.#edges];
    this.#current = this.#items[0];
    this.#wires = svg(
      "svg",
      { "aria-hidden": true },
      this.#edges.map((edge) => edge.wire),
    );
    this.#wires.classList.toggle("animated", graph.edges.length <= MAX_ANIMATED_EDGES);
    this.#stage = h(
      "div",
      { class: "stage", onkeydown: (event) => this.#key(event) },
      this.#wires,
      this.#items.map((item) => item.el),
    );
    this.#viewport = new Viewport(this.#stage);
    const label = "Graph. The arrow keys move between components and edges; plus, minus and zero zoom.";
    this.el = h(
      "div",
      { class: "frame diagram", role: "group", "aria-label": label },
      this.#viewport.el,
      legend(this.#viewport.controls),
    );
    onResize(this.el, () => {
      this.#arrange();
      this.#viewport.reveal(this.#current.at); // a visit to another tab resets the scroll position
    });
  }

  /** @param {Stats} stats */
  update(stats) {
    const nodes = new Map(stats.nodes.map((node) => [node.id, node]));
    const edges = new Map(stats.edges.map((edge) => [edge.id, edge]));
    for (const item of this.#nodes) item.update(nodes.get(item.subject.id), isOver(stats));
    const still = isOver(stats) || stats.edges.every((edge) => !Number(edge.rows_per_second));
    for (const item of this.#edges) item.update(edges.get(item.subject.id), still);
  }

  /** @param {GraphNode | Edge | undefined} subject */
  select(subject) {
    for (const item of this.#items) set(item.el, { "aria-current": item.subject === subject || null });
    for (const edge of this.#edges) edge.wire.classList.toggle("selected", edge.subject === subject);
    this.#moveTo(this.#items.find((item) => item.subject === subject) ?? this.#current);
  }

  focus() {
    this.#current.el.focus();
  }

  #arrange() {
    const down = this.el.clientWidth < DOWN_BELOW_PX;
    if (!this.el.isConnected || down === this.#down) return;
    this.#down = down;
    const ids = this.#nodes.map((item) => item.subject.id);
    const node = down ? narrowNodeSize(this.#graph) : nodeSize(this.#graph);
    for (const [side, px] of Object.entries(node)) this.#stage.style.setProperty(`--node-${side}`, `${px}px`);
    const { nodes, edges, ...size } = layout(ids, this.#graph.edges, { node, label: LABEL, down });
    for (const [i, at] of nodes.entries()) place(this.#nodes[i], at);
    for (const [i, { label, points }] of edges.entries()) {
      place(this.#edges[i], label);
      this.#edges[i].route(points, down);
    }
    set(this.#wires, size);
    this.el.dataset.flow = down ? "down" : "right";
    this.#viewport.show(size);
  }

  /** @param {Item} item */
  #moveTo(item) {
    this.#current.el.tabIndex = -1;
    this.#current = item;
    item.el.tabIndex = 0;
    this.#viewport.reveal(item.at);
  }

  /** @param {KeyboardEvent} event */
  #key(event) {
    const direction = ARROW_KEYS[event.key];
    if (!direction || event.altKey || event.metaKey) return;
    event.preventDefault();
    this.#moveTo(neighbour(this.#items, this.#current, direction, this.#down === (direction.x === 0)));
    this.focus();
  }
}

/**
 * Returns the nearest item in the next layer if the direction is along the flow, or else the next one in the same
 * layer. So every item can be reached.
 * @param {Item[]} items @param {Item} from @param {Point} direction @param {boolean} along
 */
function neighbour(items, from, direction, along) {
  const candidates = items.flatMap((item) => {
    const [x, y] = [item.at.x - from.at.x, item.at.y - from.at.y];
    const ahead = x * direction.x + y * direction.y;
    const aside = Math.abs(x * direction.y + y * direction.x);
    return ahead > 0 && (along || aside === 0) ? { item, ahead, aside } : [];
  });
  return candidates.sort((a, b) => a.ahead - b.ahead || a.aside - b.aside)[0]?.item ?? from;
}

/**
 * Returns the nodes with the error port as late as it can be, so that the main flow is drawn first.
 * @param {Graph} graph
 */
function errorsLast({ nodes, edges }) {
  const reader = edges.find((edge) => edge.from === ERROR_PORT)?.to;
  const port = nodes.filter((node) => node.id === ERROR_PORT);
  return nodes
    .filter((node) => node.id !== ERROR_PORT)
    .flatMap((node) => (node.id === reader ? [...port, node] : node));
}

/** Returns a size that fits every verb, and names and topics of up to about 24 characters. @param {Graph} graph */
function nodeSize({ nodes }) {
  const widths = nodes.flatMap(({ name, verb, topic = "" }) => [
    44 + 8 * Math.min(24, name.length),
    26 + 6.5 * (verb.length + Math.min(24, topic.length)),
  ]);
  return { width: Math.ceil(Math.max(132, ...widths)), height: 62 };
}

/** Is nodeSize for a phone, where a node has no icon and its topic wraps. @param {Graph} graph */
function narrowNodeSize({ nodes }) {
  const widths = nodes.flatMap(({ name, verb }) => [14 + 7.6 * Math.min(16, name.length), 14 + 6.5 * verb.length]);
  return { width: Math.ceil(Math.max(96, ...widths)), height: nodes.some((node) => node.topic) ? 82 : 66 };
}

/** @param {Item} item @param {Point} at */
function place(item, at) {
  item.at = at;
  Object.assign(item.el.style, { left: `${at.x}px`, top: `${at.y}px` });
}

/** @param {GraphNode} node @param {string} href */
function nodeItem(node, href) {
  const port = node.id === ERROR_PORT;
  const [load, flags, busyBar, waitingBar] = ["load", "flags", "bar busy", "bar waiting"].map((name) =>
    h("span", { class: name }),
  );
  const el = h(
    "a",
    { class: port ? "node port" : "node", href, tabindex: -1, title: `${node.kind} ${node.name}` },
    h("span", null, icon(port ? "bad" : node.kind), h("b", null, node.name)),
    h(
      "small",
      { class: "what" },
      h("span", { class: "verb" }, port ? "from anywhere" : node.verb),
      node.topic && [" ", h("span", { class: "topic" }, node.topic)],
    ),
    !port && h("small", null, h("span", { class: "meter" }, busyBar, waitingBar), load),
    flags,
  );

  /** @param {NodeStats | undefined} stats @param {boolean} over */
  function update(stats, over) {
    if (!stats || port) return;
    const mostly = stats.waiting > stats.busy ? "waiting" : "busy";
    set(el, { "data-load": stats[mostly] >= LOADED ? mostly : null });
    setText(load, over ? "" : `${percent(stats[mostly])} ${mostly}`);
    busyBar.style.width = percent(stats.busy ?? 0);
    waitingBar.style.width = percent(stats.waiting ?? 0);
    patch(flags, rejectBadges(stats));
  }
  return { subject: node, el, at: { x: 0, y: 0 }, update };
}

/** @param {Edge} edge @param {string} name @param {string} href */
function edgeItem(edge, name, href) {
  const amount = h("span");
  const el = h(
    "a",
    { class: "edge", href, tabindex: -1, title: name },
    h("span", { class: "spoken" }, `${name}: `),
    edge.port && h("small", { "aria-hidden": true }, edge.port),
    amount,
  );
  el.style.maxWidth = `${LABEL.width}px`;
  const [reach, bed, water, arrow] = ["reach", "bed", "water", "arrow"].map((part) => svg("path", { class: part }));
  const wire = svg("g", { class: "wire", onclick: () => el.click() }, reach, bed, water, arrow);
  if (isRejects(edge)) for (const part of [el, wire]) part.classList.add(edge.port.endsWith("late") ? "warn" : "bad");
  /** @param {Point[]} points @param {boolean} down */
  function route(points, down) {
    for (const path of [reach, bed, water]) set(path, { d: curve(points, down) });
    const { x, y } = points[points.length - 1];
    set(arrow, { d: `M${x} ${y}${down ? "l-4-7h8z" : "l-7-4v8z"}` });
  }
  /** @param {Stats["edges"][0] | undefined} stats @param {boolean} still no edge has a rate, so the total is shown */
  function update(stats, still) {
    const text = still ? compact(stats?.rows) : rate(stats?.rows_per_second);
    const flow = still ? 0 : Number(stats?.rows_per_second ?? 0);
    setText(amount, text);

    set(bed, { "stroke-width": flow ? 2 + Math.round(Math.log10(1 + flow) * 1.5) : 1 });
    wire.classList.toggle("flowing", flow > 0);
  }
  return { subject: edge, el, at: { x: 0, y: 0 }, wire, route, update };
}

/** @param {HTMLElement} controls */
function legend(controls) {
  return h(
    "div",
    { class: "diagram-key" },
    h("span", null, h("span", { class: "bar busy" }), "busy"),
    h(
      "span",
      { title: "Blocked by a slower component downstream, or by a commit" },
      h("span", { class: "bar waiting" }),
      "waiting",
    ),
    h("span", { class: "optional" }, "Select a component to see its definition, or an edge to see its rows."),
    controls,
  );
}
