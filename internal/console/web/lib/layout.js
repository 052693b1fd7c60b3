// Lays out a directed acyclic graph in layers, after Sugiyama, Tagawa and Toda.
//
//  1. Each node gets a layer after those of its inputs.
//  2. An edge gets a slot of its own in each layer that it passes, and bends only between layers. So no edge runs
//     through a node.
//  3. Sweeps sort each layer by the mean place of its neighbours. The order with the fewest crossings is kept.
//  4. Further sweeps move each slot as near to its neighbours as the others in its layer allow.
//
// An edge's label stands just before its target, whose slot is broad enough for all of its labels. So labels never
// overlap. "Along" is the direction of the flow, and "across" the other one.

const SWEEPS = 8;
const STARTS = 4; // sweeps cannot move a long edge past a chain of nodes, so they start from several orders
const GAP = 16; // between the slots of a layer
const BEND = 34; // the least room for edges to change their place
const ARROW = 14; // between a label and its target

/** @typedef {{x: number, y: number}} Point */
/** @typedef {{width: number, height: number}} Size */
/** @typedef {{from: string, to: string}} Link */

/**
 * Slot is the place in one layer of a node, or of an edge that passes.
 * @typedef {{layer: number, breadth: number, across: number, before: Slot[], after: Slot[]}} Slot
 */

/**
 * Returns the centres of nodes and labels and the points of edges, in the order given.
 * @param {string[]} ids in topological order
 * @param {Link[]} links
 * @param {{node: Size, label: Size, down: boolean}} options down is top to bottom, otherwise left to right
 * @returns {Size & {nodes: Point[], edges: {points: Point[], label: Point}[]}}
 */
export function layout(ids, links, options) {
  const [node, label] = [options.node, options.label].map(({ width, height }) =>
    options.down ? { length: height, breadth: width } : { length: width, breadth: height },
  );
  /** @type {(along: number, across: number) => Point} */
  const point = (along, across) => (options.down ? { x: across, y: along } : { x: along, y: across });

  const { slots, chains } = connect(ids, links);
  for (const slot of slots) slot.breadth = Math.max(node.breadth, slot.before.length * label.breadth);
  const layers = order(slots);
  const breadth = place(layers);
  const lead = label.length + ARROW;
  const starts = layerStarts(layers, node.length + lead);

  const edges = chains.map((chain) => {
    const target = chain[chain.length - 1];
    const arriving = chains
      .filter((c) => c.at(-1) === target)
      .sort((a, b) => a[a.length - 2].across - b[b.length - 2].across);
    const lane = arriving.indexOf(chain) - (arriving.length - 1) / 2;
    const [end, across] = [starts[target.layer], target.across + lane * label.breadth];
    const port = target.across + lane * Math.min(label.breadth, node.breadth / arriving.length);
    const passes = chain
      .slice(0, -1)
      .flatMap((s) => [-lead, node.length].map((d) => point(starts[s.layer] + d, s.across)));
    const points = [...passes.slice(1), point(end - lead, across), point(end - ARROW, across), point(end, port)];
    return { points, label: point(end - ARROW - label.length / 2, across) };
  });
  const { x: width, y: height } = point(starts[starts.length - 1] + node.length, breadth);
  return { width, height, edges, nodes: slots.map((s) => point(starts[s.layer] + node.length / 2, s.across)) };
}

/**
 * Returns an SVG path that stays within the box of each two consecutive points.
 * @param {Point[]} points @param {boolean} down
 */
export function curve(points, down) {
  const parts = points.slice(1).map((to, i) => {
    const from = points[i];
    const [x, y] = [(from.x + to.x) / 2, (from.y + to.y) / 2];
    return `C${down ? [from.x, y, to.x, y] : [x, from.y, x, to.y]},${to.x},${to.y}`;
  });
  return `M${points[0].x},${points[0].y}${parts.join("")}`;
}

/**
 * Returns a slot for each node, and for each link its slots from end to end.
 * @param {string[]} ids @param {Link[]} links
 */
function connect(ids, links) {
  /** @type {(layer: number) => Slot} */
  const newSlot = (layer) => ({ layer, breadth: 0, across: 0, before: [], after: [] });
  const pairs = links.map(({ from, to }) => [ids.indexOf(from), ids.indexOf(to)]);
  const slots = assignLayers(ids.length, pairs).map(newSlot);
  const chains = pairs.map(([from, to]) => {
    const chain = [slots[from]];
    for (let last = slots[from]; last.layer < slots[to].layer; last = chain[chain.length - 1]) {
      const next = last.layer + 1 === slots[to].layer ? slots[to] : newSlot(last.layer + 1);
      last.after.push(next);
      next.before.push(last);
      chain.push(next);
    }
    return chain;
  });
  return { slots, chains };
}

/**
 * Puts each node as early as it can be, then later where that shortens edges.
 * @param {number} count @param {number[][]} pairs
 */
function assignLayers(count, pairs) {
  const layers = Array.from({ length: count }, () => 0);
  for (const [from, to] of pairs.toSorted((a, b) => a[0] - b[0])) layers[to] = Math.max(layers[to], layers[from] + 1);
  for (let i = count - 1; i >= 0; i--) {
    const outputs = pairs.filter(([from]) => from === i).map(([, to]) => layers[to]);
    if (outputs.length > pairs.filter(([, to]) => to === i).length) layers[i] = Math.min(...outputs) - 1;
  }
  return layers;
}

/** Returns the layers, each in an order with few crossings. @param {Slot[]} slots */
function order(slots) {
  let layers = depthFirst(slots, 0);
  let best = { layers, crossings: Infinity };
  for (let i = 0; i < STARTS * SWEEPS && best.crossings > 0; i++) {
    if (i > 0 && i % SWEEPS === 0) layers = depthFirst(slots, i / SWEEPS);
    const crossings = layers.reduce((sum, layer) => sum + crossingsAfter(layer), 0);
    if (crossings < best.crossings) best = { layers: layers.map((layer) => [...layer]), crossings };
    sweep(layers, i, (layer, wishes) => {
      if (i % 4 >= 2) layer.reverse(); // ties fall the other way, which can lead out of a local minimum
      layer.sort((a, b) => wishes[a.across] - wishes[b.across]);
      for (const [index, slot] of layer.entries()) slot.across = index;
    });
  }
  return best.layers;
}

/**
 * Returns layers in which a tree has no crossing, and sets across to each slot's index.
 * @param {Slot[]} slots @param {number} turn which of a node's outputs comes first
 */
function depthFirst(slots, turn) {
  /** @type {Slot[][]} */
  const layers = [];
  const seen = new Set();
  /** @param {Slot} slot */
  function visit(slot) {
    if (seen.has(slot)) return;
    seen.add(slot);
    layers[slot.layer] ??= [];
    slot.across = layers[slot.layer].push(slot) - 1;
    for (const i of slot.after.keys()) visit(slot.after[(i + turn) % slot.after.length]);
  }
  slots.forEach(visit);
  return Array.from(layers, (layer) => layer ?? []);
}

/** @param {Slot[]} layer */
function crossingsAfter(layer) {
  const ends = layer.flatMap((slot) => slot.after.map((s) => s.across).sort((a, b) => a - b));
  let crossings = 0;
  for (let i = 0; i < ends.length; i++) for (let j = 0; j < i; j++) if (ends[j] > ends[i]) crossings++;
  return crossings;
}

/**
 * Visits the layers with the flow in even rounds and against it in odd ones. A slot's wish is the mean place of its
 * neighbours in the layer just visited.
 * @param {Slot[][]} layers @param {number} round
 * @param {(layer: Slot[], wishes: number[], side: "before" | "after") => void} visit
 */
function sweep(layers, round, visit) {
  const side = round % 2 ? "after" : "before";
  /** @param {Slot} slot */
  const wish = (slot) =>
    slot[side].length ? slot[side].reduce((sum, s) => sum + s.across, 0) / slot[side].length : slot.across;
  for (const layer of round % 2 ? layers.toReversed() : layers) visit(layer, layer.map(wish), side);
}

/** Sets across in pixels, and returns the breadth of the whole. @param {Slot[][]} layers */
function place(layers) {
  for (let i = 0; i < SWEEPS; i++) sweep(layers, i, spread);
  const slots = layers.flat();
  const least = slots.reduce((min, s) => Math.min(min, s.across - s.breadth / 2), Infinity);
  for (const slot of slots) slot.across = Math.round(slot.across - least);
  return slots.reduce((max, s) => Math.max(max, s.across + s.breadth / 2), 0);
}

/**
 * Moves slots as near to their wishes as they get without overlap: slots that collide form a block, which stands at
 * the mean of their wishes (isotonic regression). A slot with no neighbour on this side yields to the others.
 * @param {Slot[]} layer @param {number[]} wishes @param {"before" | "after"} side
 */
function spread(layer, wishes, side) {
  /** @type {{first: number, shift: number, weight: number}[]} */
  const blocks = [];
  let packed = 0;
  for (const [i, slot] of layer.entries()) {
    slot.across = packed + slot.breadth / 2;
    packed += slot.breadth + GAP;
    let block = { first: i, shift: wishes[i] - slot.across, weight: slot[side].length || 0.001 };
    for (let last = blocks.at(-1); last && last.shift > block.shift; last = blocks.at(-1)) {
      const weight = last.weight + block.weight;
      block = { first: last.first, shift: (last.shift * last.weight + block.shift * block.weight) / weight, weight };
      blocks.pop();
    }
    blocks.push(block);
  }
  for (const [i, { first, shift }] of blocks.entries()) {
    for (const slot of layer.slice(first, blocks[i + 1]?.first)) slot.across += shift;
  }
}

/**
 * Returns where each layer's nodes begin. Edges that swing far get more room.
 * @param {Slot[][]} layers @param {number} length
 */
function layerStarts(layers, length) {
  const starts = [0];
  for (const layer of layers.slice(1)) {
    const swing = Math.max(0, ...layer.flatMap((slot) => slot.before.map((s) => Math.abs(s.across - slot.across))));
    const straight = swing === 0 && layer.every((slot) => slot.before.length < 2);
    starts.push(starts[starts.length - 1] + length + (straight ? ARROW : Math.max(BEND, Math.round(swing / 8))));
  }
  return starts;
}
