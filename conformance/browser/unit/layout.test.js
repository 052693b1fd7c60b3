import assert from "node:assert/strict";
import { test } from "node:test";
import { layout } from "../../../internal/console/web/lib/layout.js";

/** @import { Point, Size } from "../../../internal/console/web/lib/layout.js" */

const node = { width: 144, height: 58 };
const label = { width: 60, height: 34 };

/** Lays out edges such as "ab ac", whose letters are in topological order. @param {string} edges */
function draw(edges) {
  const links = edges.split(" ").map(([from, to]) => ({ from, to }));
  return layout([...new Set(edges.replaceAll(" ", ""))].sort(), links, { node, label, down: false });
}

/** @param {Point[]} points */
const segments = (points) => points.slice(1).map((to, i) => [points[i], to]);

/** @param {Point & Size} a @param {Point & Size} b */
const overlap = (a, b) => Math.abs(a.x - b.x) * 2 < a.width + b.width && Math.abs(a.y - b.y) * 2 < a.height + b.height;

/** @param {string} edges */
function crossings(edges) {
  const all = draw(edges).edges.flatMap((edge) => segments(edge.points));
  return all.flatMap(([a, b]) => all.filter(([c, d]) => a.x === c.x && b.x === d.x && a.y < c.y && b.y > d.y)).length;
}

/** @param {number} seed @param {number} size */
function randomGraph(seed, size) {
  let state = seed;
  /** @param {number} n */
  function below(n) {
    state = (state * 48271) % 2147483647;
    return state % n;
  }
  const ids = Array.from({ length: size }, (_, i) => String(i));
  return {
    ids,
    links: ids.flatMap((to, i) => Array.from({ length: i && below(3) }, () => ({ from: ids[below(i)], to }))),
  };
}

test("a chain is a straight line", () => {
  assert.equal(draw("ab bc cd").height, node.height);
});

test("a node is centred on its outputs", () => {
  const [a, b, c] = draw("ab ac").nodes;
  assert.equal(a.y, (b.y + c.y) / 2);
});

test("a source stands next to the node that reads it", () => {
  const [, , c, d] = draw("ab bc ce de").nodes;
  assert.equal(d.x, c.x);
});

test("edges cross only where they must", () => {
  for (const edges of ["af be cd", "ac ad bc", "ad be cd", "ab ac bd be cd cf", "ab bc cd ad be ae", "ab ab"]) {
    assert.equal(crossings(edges), 0, edges);
  }
  assert.equal(crossings("ac ad bc bd"), 1);
});

test("nothing overlaps, and no edge runs through a node or another's label", () => {
  for (let seed = 1; seed <= 40; seed++) {
    const { ids, links } = randomGraph(seed, seed > 39 ? 200 : seed);
    const { nodes, edges, width, height } = layout(ids, links, { node, label, down: seed % 2 === 0 });
    const boxes = [...edges.map((edge) => ({ ...edge.label, ...label })), ...nodes.map((at) => ({ ...at, ...node }))];
    for (const box of boxes) {
      assert.ok(!boxes.some((other) => other !== box && overlap(box, other)), `seed ${seed}: boxes overlap`);
      assert.ok(box.x > 0 && box.y > 0 && box.x < width && box.y < height, `seed ${seed}: a box is outside`);
    }
    for (const [i, edge] of edges.entries()) {
      for (const [a, b] of segments(edge.points)) {
        const hull = {
          x: (a.x + b.x) / 2,
          y: (a.y + b.y) / 2,
          width: Math.abs(a.x - b.x),
          height: Math.abs(a.y - b.y),
        };
        assert.ok(!boxes.some((box, j) => j !== i && overlap(hull, box)), `seed ${seed}: edge ${i} hits a box`);
      }
    }
  }
});
