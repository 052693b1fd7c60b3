import { fill, h, onResize, patch, set, svg } from "../lib/dom.js";
import { clip, compact, integer, time } from "../lib/format.js";
import { numberTicks, roundTicks, timeTicks } from "../lib/scale.js";

const MAX_SERIES = 8; // more cannot be told apart
const MAX_MARKED_POINTS = 40;
const MARGIN = { top: 10, right: 20, bottom: 26, left: 52 };

// A series has a colour, a dash pattern (both in chart.css) and one of these marks.
const MARKS = ["m-3 0a3 3 0 1 0 6 0a3 3 0 1 0-6 0", "m-3-3h6v6h-6z", "m0-4l4 7h-8z", "m0-4l4 4-4 4-4-4z"];

/** @typedef {{name: string, points: number[][]}} Series a point is [x, y]; x ascends */

/**
 * Chart draws lines over time, or over a number. The pointer or the arrow keys move a crosshair that reads out the
 * values, and the legend hides and shows lines. A line keeps its look while others come and go.
 */
export class Chart {
  #options;
  #plot;
  /** @type {Series[]} */
  #series = [];
  /** @type {string[]} the name of the series that has each look */
  #looks = [];
  /** @type {Set<string>} */
  #hidden = new Set();
  /** @type {number[]} every x that has a point, ascending */
  #stops = [];
  /** @type {number | undefined} the x under the crosshair */
  #cursor;
  #x = linear(0, 1, 0, 1);
  #y = linear(0, 1, 0, 1);
  #drawing = svg("g");
  #crosshair = svg("g");
  #readout = h("div", { class: "readout", role: "status" });
  #legend = h("div", { class: "legend" });

  /** @param {{label: string, format?: (y: number) => string, x?: "time" | "number"}} options x is time in ms by default */
  constructor(options) {
    this.#options = options;
    const canvas = svg("svg", { "aria-hidden": true }, this.#drawing, this.#crosshair);
    const label = `${options.label}. The arrow keys read out the values.`;
    this.#plot = h("div", { class: "plot", role: "group", "aria-label": label, tabindex: 0 }, canvas, this.#readout);
    set(this.#plot, {
      onpointermove: (event) => this.#point(event),
      onpointerdown: (event) => this.#point(event),
      onpointerleave: (event) =>
        event.pointerType === "touch" || this.#plot.matches(":focus-visible") || this.#moveTo(undefined),
      onfocus: () => this.#moveTo(this.#cursor ?? this.#stops.at(-1)),
      onblur: () => this.#moveTo(undefined),
      onkeydown: (event) => this.#key(event),
    });
    this.el = h("div", { class: "chart" }, this.#plot, this.#legend);
    onResize(this.#plot, () => this.#draw());
  }

  /** @param {Series[]} series the most important first */
  update(series) {
    this.#series = series;
    const names = series.slice(0, MAX_SERIES).map((s) => s.name);
    for (const name of names.filter((n) => !this.#looks.includes(n))) {
      const free = this.#looks.findIndex((owner) => !names.includes(owner));
      this.#looks[free < 0 ? this.#looks.length : free] = name;
    }
    this.#draw();
  }

  get #visible() {
    return this.#series.slice(0, MAX_SERIES).filter((s) => !this.#hidden.has(s.name));
  }

  #draw() {
    const { clientWidth: width, clientHeight: height } = this.#plot;
    if (!width) return;
    const points = this.#visible.flatMap((s) => s.points);
    this.#stops = [...new Set(points.map(([x]) => x))].sort((a, b) => a - b);
    if (points.length) {
      const values = points.map(([, y]) => y);
      const axes = [...this.#yAxis(values, width, height), ...this.#xAxis(width, height)];
      fill(
        this.#drawing,
        axes,
        this.#visible.map((s) => this.#line(s.name, this.#pixels(s.points))),
      );
    } else {
      fill(this.#drawing, svg("text", { x: "50%", y: "50%" }, "No values yet"));
    }
    this.#drawLegend();
    this.#moveTo(this.#stops.find((x) => x >= (this.#cursor ?? Infinity)));
  }

  /**
   * Sets the vertical scale, which always includes zero.
   * @param {number[]} values @param {number} width @param {number} height
   */
  #yAxis(values, width, height) {
    const minStep = values.every(Number.isInteger) ? 1 : 0;
    const ticks = roundTicks(Math.min(0, ...values), Math.max(0, ...values), height / 45, minStep);
    this.#y = linear(ticks[0], ticks[ticks.length - 1], height - MARGIN.bottom, MARGIN.top);
    return ticks.flatMap((at) => [
      svg("path", { class: at ? "grid" : "axis", d: `M${MARGIN.left} ${this.#y(at)}H${width - MARGIN.right}` }),
      svg("text", { class: "y", x: MARGIN.left - 8, y: this.#y(at) + 4 }, (this.#options.format ?? compact)(at)),
    ]);
  }

  /** Sets the horizontal scale. @param {number} width @param {number} height */
  #xAxis(width, height) {
    const [min, max] = [this.#stops[0], this.#stops[this.#stops.length - 1]];
    this.#x = linear(min, max, MARGIN.left + 8, width - MARGIN.right - 8);
    const ticks = (this.#options.x === "number" ? numberTicks : timeTicks)(min, max, Math.max(3.5, width / 120));
    return ticks.flatMap(({ at, text }) => [
      svg("path", { class: "axis", d: `M${this.#x(at)} ${height - MARGIN.bottom}v4` }),
      svg("text", { x: this.#x(at), y: height - 7 }, text),
    ]);
  }

  /** @param {number[][]} points */
  #pixels(points) {
    return points.map(([x, y]) => `${this.#x(x)} ${this.#y(y)}`);
  }

  /** @param {string} name @param {string[]} pixels @param {string[]} marked */
  #line(name, pixels, marked = pixels.length > MAX_MARKED_POINTS ? pixels.slice(-1) : pixels) {
    const look = this.#looks.indexOf(name);
    return svg(
      "g",
      { class: `series series-${look}` },
      pixels.length > 1 && svg("path", { class: "line", d: `M${pixels.join("L")}` }),
      svg("path", { class: "mark", d: marked.map((at) => `M${at}${MARKS[look % MARKS.length]}`).join("") }),
    );
  }

  /** @param {string} name */
  #caption(name) {
    const sample = svg(
      "svg",
      { width: 30, height: 10, "aria-hidden": true },
      this.#line(name, ["0 5", "30 5"], ["15 5"]),
    );
    return [sample, h("span", null, clip(name, 40) || '""')];
  }

  #drawLegend() {
    const names = this.#series.slice(0, MAX_SERIES).map((s) => s.name);
    const buttons = this.#looks
      .filter((name) => names.includes(name))
      .map((name) => {
        const onclick = () => {
          if (!this.#hidden.delete(name)) this.#hidden.add(name);
          this.#draw();
        };
        return h(
          "button",
          { type: "button", title: name, "aria-pressed": !this.#hidden.has(name), onclick },
          this.#caption(name),
        );
      });
    const more = this.#series.length - names.length;
    patch(this.#legend, buttons, more > 0 && h("span", { class: "muted" }, `${integer(more)} more not drawn`));
  }

  /** @param {PointerEvent} event */
  #point(event) {
    const pixel = event.clientX - this.#plot.getBoundingClientRect().left;
    const distances = this.#stops.map((x) => Math.abs(this.#x(x) - pixel));
    this.#moveTo(this.#stops[distances.indexOf(Math.min(...distances))]);
  }

  /** @param {KeyboardEvent} event */
  #key(event) {
    const last = this.#stops.length - 1;
    const at = this.#cursor === undefined ? last : this.#stops.indexOf(this.#cursor);
    const to = { ArrowLeft: Math.max(at - 1, 0), ArrowRight: Math.min(at + 1, last), Home: 0, End: last, Escape: -1 }[
      event.key
    ];
    if (to === undefined || event.altKey || event.metaKey) return;
    event.preventDefault();
    this.#moveTo(this.#stops[to]);
  }

  /** @param {number | undefined} x undefined hides the crosshair */
  #moveTo(x) {
    this.#cursor = x;
    if (x === undefined) {
      fill(this.#crosshair);
      fill(this.#readout);
      return;
    }
    const hits = this.#visible.flatMap(({ name, points }) => {
      const point = points.findLast((p) => p[0] === x);
      return point ? { name, point } : [];
    });
    hits.sort((a, b) => b.point[1] - a.point[1]);
    const { clientWidth: width, clientHeight: height } = this.#plot;
    const pixel = this.#x(x);
    const rule = svg("path", { class: "axis", d: `M${pixel} ${MARGIN.top}V${height - MARGIN.bottom}` });
    fill(
      this.#crosshair,
      rule,
      hits.map(({ name, point }) => this.#line(name, this.#pixels([point]))),
    );
    const format = this.#options.format ?? ((y) => (Number.isInteger(y) ? integer(y) : Number(y.toPrecision(12))));
    patch(
      this.#readout,
      h("p", { class: "muted" }, this.#options.x === "number" ? x : `${time(x, x % 1000 !== 0)} UTC`),
      hits.map(({ name, point }) => h("p", null, this.#caption(name), h("b", null, format(point[1])))),
    );
    const size = this.#readout.offsetWidth;
    this.#readout.style.left = `${pixel + 12 + size < width ? pixel + 12 : Math.max(0, pixel - 12 - size)}px`;
  }
}

/**
 * Returns the function that maps min…max to the pixels from…to.
 * @param {number} min @param {number} max @param {number} from @param {number} to @returns {(value: number) => number}
 */
function linear(min, max, from, to) {
  return (value) => Math.round((from + (to - from) * (max > min ? (value - min) / (max - min) : 0.5)) * 10) / 10;
}
