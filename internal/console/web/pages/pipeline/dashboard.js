import { ApiError, get, keepUp, server, url } from "../../lib/api.js";
import { fill, h, patch, setText } from "../../lib/dom.js";
import { duration, time } from "../../lib/format.js";
import { periodMs } from "../../lib/period.js";
import { REFRESH_MS } from "../../lib/query.js";
import { MAX_BARS } from "../../ui/bars.js";
import { badge, button, empty, failure, notice, select } from "../../ui/parts.js";
import { rangeName } from "../explore/labels.js";
import { exploreLink, queriesOff } from "../explore/parts.js";
import { CopiedTables } from "./copies.js";
import { Narrowing } from "./narrowing.js";
import { sentence, stalls, stateBadge } from "./status.js";
import { Tile } from "./tile.js";

/** @import { Outputs, Pipeline } from "./model.js" */

/** The ranges that are offered in place of the charts' own. The address can name any other. */
const RANGES = ["15m", "1h", "6h", "24h", "7d", "30d", "all"];
const NOTABLE_LAG_SECONDS = 60;
/** The steps in which a full screen shrinks: its scale, and then the bars of a chart. */
const SIZES = [
  ...[1, 0.9, 0.8, 0.7, 0.6].map((scale) => ({ scale, bars: MAX_BARS })),
  ...[15, 10, 7, 5].map((bars) => ({ scale: 0.6, bars })),
];

/**
 * Dashboard is the tab with the charts of a pipeline's file. Nobody may be there to reload it, so:
 *  1. It needs only the log, and follows edits of the charts.
 *  2. It runs one query at a time, and a chart that fails does not stop the others.
 *  3. It keeps its values through an outage, and marks them as old.
 */
export class Dashboard {
  #page;
  /** @type {Tile[]} */
  #tiles = [];
  #narrowing;
  #copied = new CopiedTables();
  /** @type {Outputs | undefined} */
  #outputs;
  /** What the tiles were made from. */
  #plan = "";
  #signal = AbortSignal.abort();
  #refreshing = new AbortController();
  #state = h("span", { class: "toolbar" });
  #updated = h("span", { class: "muted updated" });
  #range = select(
    [["", "Each chart's range"], ...RANGES.map((name) => [name, rangeName(secondsOf(name) ?? 0)])],
    null,
    (last) => {
      this.#page.setQuery({ last });
      fill(this.#badRange);
      this.#start();
    },
  );
  #fullScreen = button("", () => this.#setFullScreen(!this.#page.query.has("full")));
  #stalls = h("div", { class: "stack stalls" });
  #badRange = h("div");
  #problem = h("div");
  #body = h("div", { class: "contents" });

  /** @param {import("../../lib/router.js").Page} page */
  constructor(page) {
    this.#page = page;
    this.#narrowing = new Narrowing(page, () => this.#start());
    this.#range.ariaLabel = "Time range";
    const head = h(
      "div",
      { class: "toolbar" },
      h("h1", null, page.params.name),
      this.#state,
      this.#narrowing.el,
      this.#updated,
      this.#range,
      this.#fullScreen,
    );
    this.el = h("div", { class: "dashboard" }, head, this.#stalls, this.#badRange, this.#problem, this.#body);
  }

  /** Keeps the charts current until signal aborts. @param {AbortSignal} signal */
  open(signal) {
    this.#signal = signal;
    const last = this.#page.query.get("last") ?? "";
    const seconds = secondsOf(last);
    const offered = [...this.#range.options].some(({ value }) => value === last);
    if (seconds && !offered) this.#range.append(h("option", { value: last }, rangeName(seconds)));
    this.#range.value = seconds === undefined ? "" : last;
    const ignored = `The address has last=${last}, so each chart has its own range. Write a length such as 90m, 2h or 3d.`;
    fill(this.#badRange, last !== this.#range.value && notice("warn", ignored));
    this.#drawSize();
    addEventListener("keydown", (event) => event.key === "Escape" && this.#setFullScreen(false), { signal });
    addEventListener("fullscreenchange", () => document.fullscreenElement || this.#setFullScreen(false), { signal });
    addEventListener("resize", () => this.#fit(), { signal });
    // A frozen server fails no request, so age is checked by the clock.
    keepUp(signal, REFRESH_MS, async () => this.#tiles.map((tile) => tile.drawStatus()));
    if (server.queries) this.#start();
    else fill(this.#body, queriesOff());
    return this;
  }

  /** @param {Pipeline} pipeline */
  update(pipeline) {
    const { state, last_commit: commit, lag_seconds: lag = 0 } = pipeline;
    const running = state === "running" || state === "standby";
    patch(
      this.#state,
      !running && [stateBadge(pipeline), commit && `No new results since ${time(commit)} UTC`],
      running && lag >= NOTABLE_LAG_SECONDS && badge(`${duration(lag)} behind`, "warn"),
    );
    patch(
      this.#stalls,
      stalls(pipeline).map(({ text }) => notice("warn", sentence(text))),
    );
  }

  #start() {
    this.#refreshing.abort();
    this.#refreshing = new AbortController();
    if (this.#outputs) this.#arrange(this.#outputs); // no figure stays under another choice, even in an outage
    keepUp(AbortSignal.any([this.#signal, this.#refreshing.signal]), REFRESH_MS, (visible) => this.#refresh(visible));
  }

  /** @param {AbortSignal} signal */
  async #refresh(signal) {
    try {
      /** @type {Outputs} */
      const outputs = await get(url(["pipelines", this.#page.params.name, "outputs"]), signal);
      const copied = await this.#copied.describe(outputs.charts, signal);
      this.#arrange({ ...outputs, sinks: [...outputs.sinks, ...copied] });
      fill(this.#problem);
    } catch (error) {
      if (!(error instanceof ApiError)) throw error;
      patch(this.#problem, error.status > 0 && failure(error));
      for (const tile of this.#tiles) tile.fail();
      return;
    }
    for (const tile of this.#tiles) {
      if (await tile.refresh(signal)) setText(this.#updated, `Updated at ${time(server.now()).slice(-8)} UTC`);
    }
    this.#narrowing.offer(); // a chart of copied tables knows its axes only now
    if (await this.#narrowing.refresh(signal)) for (const tile of this.#tiles) tile.drawBars();
    this.#fit();
  }

  /** @param {Outputs} outputs */
  #arrange(outputs) {
    this.#outputs = outputs;
    const { sinks, charts, zone } = outputs;
    const plan = JSON.stringify([sinks, charts, zone, this.#range.value, [...this.#narrowing.chosen]]);
    if (plan === this.#plan) return;
    this.#plan = plan;
    const pipeline = this.#page.params.name;
    const seconds = secondsOf(this.#range.value);
    this.#tiles = charts.map((chart) => new Tile(pipeline, chart, sinks, this.#narrowing, seconds));
    this.#narrowing.offer(this.#tiles.map((tile) => tile.reads));
    /** @param {boolean} numbers */
    const tiles = (numbers) =>
      this.#tiles.filter((_, i) => (charts[i].show === "number") === numbers).map(({ el }) => el);
    fill(
      this.#body,
      h("div", { class: "tiles numbers" }, tiles(true)),
      h("div", { class: "tiles" }, tiles(false)),
      !charts.length && noCharts(pipeline, sinks),
    );
  }

  /** @param {boolean} full */
  #setFullScreen(full) {
    this.#page.setQuery({ full: full ? "1" : null });
    this.#drawSize();
    // If the browser refuses, the charts still fill its window.
    if (full) document.documentElement.requestFullscreen?.().catch(() => {});
    else if (document.fullscreenElement) document.exitFullscreen();
  }

  #drawSize() {
    const full = this.el.classList.toggle("full", this.#page.query.has("full"));
    fill(this.#fullScreen, full ? "Exit full screen" : "Full screen");
    this.#fit();
  }

  /** Shrinks a full screen until all charts are on it, since nobody scrolls on a wall. */
  #fit() {
    for (const { scale, bars } of SIZES) {
      this.el.style.setProperty("--scale", String(scale));
      for (const tile of this.#tiles) tile.limitBars(bars);
      if (!this.#page.query.has("full") || this.el.offsetHeight <= innerHeight) return;
    }
  }
}

/** Returns the length of a range such as "1h30m", 0 for all time, or undefined for other text. @param {string} last */
function secondsOf(last) {
  if (last === "all") return 0;
  return (/^(\d+[smhdw])+$/.test(last) && periodMs(last) / 1000) || undefined;
}

/** @param {string} pipeline @param {Outputs["sinks"]} sinks */
function noCharts(pipeline, sinks) {
  const links = sinks
    .filter((sink) => !sink.unreadable)
    .flatMap(({ name }, i) => [i > 0 && ", ", exploreLink({ source: `${pipeline}:${name}` }, name)]);
  const how = links.length
    ? ["To write one, explore a sink and copy the query as a chart: ", ...links, "."]
    : ["A chart reads a sink that writes to a topic, so add such a sink first."];
  return h(
    "div",
    { class: "card" },
    empty("No charts yet", "This tab shows the ", h("code", null, "charts"), " of the pipeline's file. ", how),
  );
}
