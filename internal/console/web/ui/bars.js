import { h, svg } from "../lib/dom.js";
import { clip, integer, plain, quantities } from "../lib/format.js";

export const MAX_BARS = 50;

/**
 * Returns horizontal bars, each with its name and value as text. Negative ones extend to the left.
 * @param {{name: string, value: unknown, choose?: () => void}[]} all choose makes a bar a button
 * @param {string} [unit] @param {number} colours how many take turns
 */
export function bars(all, unit, colours = 1, most = MAX_BARS) {
  const shown = all.slice(0, most);
  const sizes = shown.map(({ value }) => (Number.isFinite(Number(value)) ? Number(value) : 0));
  const [min, max] = [Math.min(0, ...sizes), Math.max(0, ...sizes)];
  /** @param {number} size */
  const share = (size) => `${((100 * size) / (max - min || 1)).toFixed(2)}%`;
  const values = shown.map(({ value }) => value);
  const format = quantities(values, unit);
  const items = shown.flatMap(({ name, value, choose }, i) => {
    const box = { x: share(Math.min(0, sizes[i]) - min), width: share(Math.abs(sizes[i])), height: "100%", rx: 3 };
    const bar = svg("svg", { class: `series-${i % colours}`, "aria-hidden": true }, svg("rect", box));
    const text = clip(name, 300);
    return [
      h(
        "dt",
        { title: text },
        choose ? h("button", { type: "button", "aria-label": `Narrow to ${text}`, onclick: choose }, text) : text,
      ),
      h("dd", { onclick: choose }, bar, h("b", { title: plain(value) }, format(value))),
    ];
  });
  const more = all.length - shown.length;
  const list = h("dl", { class: "bars" }, items);
  list.style.maxHeight = `${3.2 * shown.length}em`; // few bars stay together in a tall tile
  return [list, more > 0 && h("p", { class: "muted" }, `${integer(more)} more not drawn`)];
}
