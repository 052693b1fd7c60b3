import { server } from "../lib/api.js";
import { fill, h, onResize, patch, set, svg } from "../lib/dom.js";
import { clip, integer, plural, quantities } from "../lib/format.js";
import { numberTicks, roundTicks, tickLabels, timeTicks } from "../lib/scale.js";
import { leastDistance, usualSpan } from "../lib/series.js";
import { add, fold, stack } from "../lib/stack.js";
import { localTime, offsetName } from "../lib/zone.js";

const MAX_SERIES = 8; // more cannot be told apart
const MARK_DISTANCE = 56; // pixels; closer marks would hide the line
const MAX_BAR_WIDTH = 64; // pixels
const GAP_STEPS = 1.5; // days and months differ in length

// A series has a colour (in chart.css) and one of these marks.
const MARKS = ["m-3 0a3 3 0 1 0 6 0a3 3 0 1 0-6 0", "m-3-3h6v6h-6z", "m0-4l4 7h-8z", "m0-4l4 4-4 4-4-4z"];

/**
 * @typedef {object} Series
 * @property {string} name
 * @property {number[][]} points a point is [x, y]; x ascends
 * @property {number} [openFrom] the x of the first open window, from which the line is dashed
 * @property {number[]} [cut] the x of each window that the range holds only in part
 */

/**
 * Chart draws lines or stacked bars over time, or over a number.
 * The pointer or the arrow keys move a crosshair that reads out the
 * values, and the legend hides and shows lines. A line keeps its look while others come and go.
 * Times far from all others would squeeze the rest into a pixel, so they are drawn only on request.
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
  /** @type {Set<number>} the times outside the usual span */
  #strays = new Set();
  #drawsStrays = false;
  /** @type {number | undefined} the x under the crosshair */
  #cursor;
  #step = Infinity;
  #until = -Infinity;
  #nonFinite = 0;
  #format = quantities([]);
  /** How much of x a stacked bar has for itself. */
  #slot = 0;
  /** The size of the labels, which is larger on a wall. */
  #em = 0;
  #margin = { top: 10, right: 20, bottom: 0, left: 0 };
  #x = linear(0, 1, 0, 1);
  #y = linear(0, 1, 0, 1);
  #drawing = svg("g");
  #crosshair = svg("g");
  #readout = h("div", { class: "readout", role: "status" });
  #legend = h("div", { class: "legend" });

  /**
   * @param {{label: string, unit?: string, format?: (y: number) => string, x?: "time" | "number", zone?: string, stacked?: boolean}} options
   *   x is time in ms by default; format is for the values that are read out
   */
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

  /**
   * @param {Series[]} series the most important first
   * @param {number} step the distance between windows; a line breaks where one is missing
   * @param {number} until the axis reaches at least this far, so that recent silence shows
   * @param {number} nonFinite how many values have no point
   */
  update(series, step = Infinity, until = -Infinity, nonFinite = 0) {
    const values = series.flatMap((s) => s.points.map(([, y]) => y));
    this.#format = quantities(values, this.#options.unit);
    this.#nonFinite = nonFinite;
    this.#step = step;
    this.#until = until;
    const xs = this.#options.x === "number" ? [] : stopsOf(series);
    const [first, last] = usualSpan(xs, step, server.now());
    this.#strays = new Set(xs.filter((x) => x < first || x > last));
    this.#series = this.#options.stacked ? fold(series, MAX_SERIES) : series;
    const names = this.#series.slice(0, MAX_SERIES).map((s) => s.name);
    const others = this.#series.length < series.length && names.at(-1);
    /** The last look is grey. @param {string} a @param {string} b */
    const othersLast = (a, b) => Number(a === others) - Number(b === others) || (a < b ? -1 : 1);
    for (const name of names.filter((n) => !this.#looks.includes(n)).sort(othersLast)) {
      const free = this.#looks.findIndex((owner) => !names.includes(owner));
      this.#looks[free < 0 ? this.#looks.length : free] = name;
    }
    this.#draw();
  }

  get #visible() {
    const shown = this.#series.slice(0, MAX_SERIES).filter((s) => !this.#hidden.has(s.name));
    if (this.#drawsStrays || !this.#strays.size) return shown;
    return shown.map((s) => ({ ...s, points: s.points.filter(([x]) => !this.#strays.has(x)) }));
  }

  #draw() {
    const { clientWidth: width, clientHeight: height } = this.#plot;
    if (!width) return;
    this.#em = Number.parseFloat(getComputedStyle(this.#plot).fontSize);
    const points = this.#visible.flatMap((s) => s.points);
    this.#stops = stopsOf(this.#visible);
    if (points.length) {
      // By look, so that the layers keep their order when their sizes change.
      const layers =
        this.#options.stacked && stack(this.#looks.flatMap((name) => this.#visible.filter((s) => s.name === name)));
      const values = (layers ? layers.flatMap((s) => s.points) : points).map(([, y]) => y);
      const distance = Math.min(this.#step, leastDistance(this.#stops));
      this.#slot = layers && distance < Infinity ? distance : 0;
      const axes = [...this.#yAxis(values, width, height), ...this.#xAxis(width, height)];
      fill(this.#drawing, axes, layers ? layers.map((s) => this.#layer(s)) : this.#visible.map((s) => this.#trace(s)));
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
    const [min, max] = [Math.min, Math.max].map((pick) => values.reduce((a, b) => pick(a, b), 0));
    const ticks = roundTicks(min, max, Math.max(4, height / (3.5 * this.#em)), minStep);
    const labels = tickLabels(ticks, clip(this.#options.unit ?? "", 9));
    this.#margin.left = 8 + 0.62 * this.#em * Math.max(4, ...labels.map((label) => label.length));
    this.#margin.bottom = 15 + this.#em;
    this.#y = linear(ticks[0], ticks[ticks.length - 1], height - this.#margin.bottom, this.#margin.top);
    return ticks.flatMap((at, i) => [
      svg("path", {
        class: at ? "grid" : "axis",
        d: `M${this.#margin.left} ${this.#y(at)}H${width - this.#margin.right}`,
      }),
      svg("text", { class: "y", x: this.#margin.left - 8, y: this.#y(at) + this.#em / 3 }, labels[i]),
    ]);
  }

  /** Sets the horizontal scale. @param {number} width @param {number} height */
  #xAxis(width, height) {
    const [min, max] = [this.#stops[0], Math.max(this.#until, this.#stops[this.#stops.length - 1])];
    this.#x = linear(min - this.#slot / 2, max + this.#slot / 2, this.#margin.left + 8, width - this.#margin.right - 8);
    const ticks = (this.#options.x === "number" ? numberTicks : timeTicks)(
      min,
      max,
      Math.max(3.5, width / (11 * this.#em)),
      this.#options.zone,
    );
    return ticks.flatMap(({ at, text }) => [
      svg("path", { class: "axis", d: `M${this.#x(at)} ${height - this.#margin.bottom}v4` }),
      svg("text", { x: this.#x(at), y: height - 7 }, text),
    ]);
  }

  /** @param {number[]} point */
  #pixel([x, y]) {
    return `${this.#x(x)} ${this.#y(y)}`;
  }

  /** Draws one series of stacked bars. @param {Series} series a point is [x, end, start] */
  #layer({ name, points, openFrom = Infinity, cut = [] }) {
    const room = this.#slot ? this.#x(this.#stops[0] + this.#slot) - this.#x(this.#stops[0]) : Infinity;
    const width = Math.max(1, Math.min(0.8 * room, MAX_BAR_WIDTH));
    const paths = [false, true].map((partial) => {
      const boxes = points
        .filter(([x]) => (x >= openFrom || cut.includes(x)) === partial)
        .map(([x, end, start]) => `M${this.#x(x) - width / 2} ${this.#y(start)}h${width}V${this.#y(end)}h${-width}z`);
      return boxes.length > 0 && svg("path", { class: partial ? "box open" : "box", d: boxes.join("") });
    });
    return svg("g", { class: `series series-${this.#looks.indexOf(name)}` }, paths);
  }

  /** Draws a series. Its last point has a mark, and so has one that no line touches. @param {Series} series */
  #trace({ name, points, openFrom = Infinity, cut = [] }) {
    /** @param {number} i */
    const partial = (i) => points[i][0] >= openFrom || cut.includes(points[i][0]);
    /** @param {number} i */
    const joined = (i) => i > 0 && points[i][0] - points[i - 1][0] <= GAP_STEPS * this.#step;
    const marked = [];
    let [closed, open, markedAt] = ["", "", -Infinity];
    for (const [i, point] of points.entries()) {
      const dashed = joined(i) && (partial(i) || partial(i - 1));
      if (dashed) {
        const from = this.#pixel(points[i - 1]);
        open += `${open.endsWith(`L${from}`) ? "" : `M${from}`}L${this.#pixel(point)}`;
      }
      if (!partial(i)) closed += (joined(i) && !dashed ? "L" : "M") + this.#pixel(point);
      const needsMark = i === points.length - 1 || !(joined(i) || joined(i + 1));
      if (!needsMark && this.#x(point[0]) < markedAt + MARK_DISTANCE) continue;
      markedAt = this.#x(point[0]);
      marked.push(this.#pixel(point));
    }
    return this.#line(name, marked, closed, open);
  }

  /** @param {string} name @param {string[]} marked pixels @param {string} closed a path @param {string} open a path */
  #line(name, marked, closed = "", open = "") {
    const look = this.#looks.indexOf(name);
    return svg(
      "g",
      { class: `series series-${look}` },
      closed.includes("L") && svg("path", { class: "line", d: closed }),
      open.includes("L") && svg("path", { class: "line open", d: open }),
      svg("path", { class: "mark", d: marked.map((at) => `M${at}${MARKS[look % MARKS.length]}`).join("") }),
    );
  }

  /** @param {string} name */
  #caption(name) {
    const { stacked } = this.#options;
    const shape = stacked
      ? svg("path", { class: `box series-${this.#looks.indexOf(name)}`, d: "M0 0h10v10H0z" })
      : this.#line(name, ["15 5"], "M0 5L30 5");
    const sample = svg("svg", { width: stacked ? 10 : 30, height: 10, "aria-hidden": true }, shape);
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
    const why = this.#series[0]?.cut?.some((x) => this.#stops.includes(x)) ? "part of a window" : "open window";
    const dashed = this.#drawing.querySelector(".open") && h("span", { class: "muted" }, `dashed: ${why}`);
    // The axis names the day only at midnight.
    const { zone } = this.#options;
    const day = (at = 0) => localTime(at, zone).slice(0, 10);
    const [first, last, today] = [this.#stops[0], this.#stops.at(-1), server.now()].map(day);
    const shifted = this.#options.x !== "number" && offsetName(this.#stops[0], zone) !== "UTC";
    const pastDay = this.#options.x !== "number" && this.#stops.length > 0 && first === last && last !== today;
    patch(
      this.#legend,
      pastDay && h("span", { class: "muted" }, last),
      shifted && h("span", { class: "muted" }, zone),
      buttons,
      dashed,
      this.#strays.size > 0 && this.#straysButton(day),
      more > 0 && h("span", { class: "muted" }, `${integer(more)} more not drawn`),
      this.#nonFinite > 0 &&
        h("span", { class: "muted" }, `${plural(this.#nonFinite, "NaN or infinity", "NaNs or infinities")} not drawn`),
    );
  }

  /** @param {(at: number) => string} day */
  #straysButton(day) {
    const days = [...new Set([...this.#strays].map((at) => day(at)))];
    const when = days.length > 2 ? `${days[0]} … ${days.at(-1)}` : days.join(", ");
    const onclick = () => {
      this.#drawsStrays = !this.#drawsStrays;
      this.#draw();
    };
    const text = `${this.#drawsStrays ? "Hide" : "Show"} ${plural(this.#strays.size, "far-off time")}: ${when}`;
    return h("button", { type: "button", onclick }, text);
  }

  /** @param {PointerEvent} event */
  #point(event) {
    const pixel = event.clientX - this.#plot.getBoundingClientRect().left;
    const distances = this.#stops.map((x) => Math.abs(this.#x(x) - pixel));
    this.#moveTo(this.#stops[distances.indexOf(distances.reduce((a, b) => Math.min(a, b), Infinity))]);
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
    const hits = this.#visible.flatMap(({ name, points, openFrom = Infinity }) => {
      const point = points.findLast((p) => p[0] === x);
      return point ? { name, point, open: x >= openFrom } : [];
    });
    const total = hits.reduce((sum, { point }) => add(sum, point[1]), 0);
    hits.sort((a, b) => b.point[1] - a.point[1]);
    const { clientWidth: width, clientHeight: height } = this.#plot;
    const pixel = this.#x(x);
    const rule = svg("path", { class: "axis", d: `M${pixel} ${this.#margin.top}V${height - this.#margin.bottom}` });
    fill(
      this.#crosshair,
      rule,
      !this.#options.stacked && hits.map(({ name, point }) => this.#line(name, [this.#pixel(point)])),
    );
    const format = this.#options.format ?? this.#format;
    const { zone } = this.#options;
    patch(
      this.#readout,
      h(
        "p",
        { class: "muted" },
        this.#options.x === "number" ? x : `${localTime(x, zone, x % 1000 !== 0)} ${offsetName(x, zone)}`,
        hits.some((hit) => hit.open) && ", still open",
        this.#series[0]?.cut?.includes(x) && ", partly in the range",
      ),
      hits.map(({ name, point }) => h("p", null, this.#caption(name), h("b", null, format(point[1])))),
      this.#options.stacked &&
        hits.length > 1 &&
        h(
          "p",
          null,
          this.#visible.length < this.#series.length ? "Total of these" : "Total",
          h("b", null, format(total)),
        ),
    );
    const size = this.#readout.offsetWidth;
    this.#readout.style.left = `${pixel + 12 + size < width ? pixel + 12 : Math.max(0, pixel - 12 - size)}px`;
  }
}

/** Returns every x that has a point, ascending. @param {Series[]} series */
function stopsOf(series) {
  return [...new Set(series.flatMap((s) => s.points.map(([x]) => x)))].sort((a, b) => a - b);
}

/**
 * Returns the function that maps min…max to the pixels from…to.
 * @param {number} min @param {number} max @param {number} from @param {number} to @returns {(value: number) => number}
 */
function linear(min, max, from, to) {
  return (value) => Math.round((from + (to - from) * (max > min ? (value - min) / (max - min) : 0.5)) * 10) / 10;
}
