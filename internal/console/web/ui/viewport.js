import { h, onResize, set } from "../lib/dom.js";
import { iconButton } from "./parts.js";

const PADDING = 16;
const STEP = 1.25;
const MAX_SCALE = 2;
const LEGIBLE_SCALE = 0.8;
// A drawing opens whole if that takes no smaller scale and no greater height than these.
const WHOLE = { scale: 0.6, heightPx: 900 };

/**
 * Viewport pans and zooms a drawing. Panning is the browser's own scrolling, so that touch, wheel and focus behave as
 * they do elsewhere, and a swipe past the end scrolls the page. Until the reader zooms, the drawing fits as far as
 * it stays legible.
 */
export class Viewport {
  #stage;
  #sheet;
  #size = { width: 1, height: 1 };
  #scale = 1;
  #zoomed = false;
  #pinch = 0;

  /** @param {HTMLElement} stage holds the drawing */
  constructor(stage) {
    this.#stage = stage;
    this.#sheet = h("div", { class: "sheet" }, stage);
    this.el = h("div", { class: "viewport" }, this.#sheet);
    this.el.style.setProperty("--padding", `${PADDING}px`);
    this.controls = h(
      "div",
      { class: "zoom" },
      iconButton("minus", "Zoom out", () => this.#zoom(1 / STEP)),
      iconButton("plus", "Zoom in", () => this.#zoom(STEP)),
      iconButton("fit", "Fit", () => this.#zoom(this.#fitting / this.#scale)),
    );
    set(this.el, {
      onpointerdown: (event) => this.#grab(event),
      onpointermove: (event) => this.#drag(event),
      onwheel: (event) => this.#wheel(event),
      ontouchstart: (event) => this.#touch(event),
      ontouchmove: (event) => this.#touch(event),
      onkeydown: (event) => this.#key(event),
    });
    onResize(this.el, () => this.#zoomed || !this.el.isConnected || this.show(this.#size));
  }

  /** Takes on a drawing of a new size. @param {import("../lib/layout.js").Size} size */
  show(size) {
    this.#size = size;
    this.#zoomed = false;
    const byWidth = Math.min(1, (this.el.offsetWidth - 2 * PADDING - 1) / size.width);
    const whole = byWidth >= WHOLE.scale && size.height * byWidth <= WHOLE.heightPx;
    const scale = whole ? byWidth : Math.max(LEGIBLE_SCALE, byWidth);
    this.el.classList.toggle("whole", whole);
    this.el.style.height = `${Math.ceil(size.height * scale) + 2 * PADDING}px`;
    this.#setScale(whole ? scale : Math.max(LEGIBLE_SCALE, this.#fitting));
  }

  /**
   * Scrolls a point of the drawing to the middle, unless it is in view.
   * @param {import("../lib/layout.js").Point} point
   */
  reveal({ x, y }) {
    const { clientWidth, clientHeight, scrollLeft, scrollTop } = this.el;
    const left = PADDING + x * this.#scale - clientWidth / 2;
    const top = PADDING + y * this.#scale - clientHeight / 2;
    const inView =
      Math.abs(left - scrollLeft) < clientWidth / 2 - 2 * PADDING &&
      Math.abs(top - scrollTop) < clientHeight / 2 - PADDING;
    if (!inView) this.el.scrollTo(left, top);
  }

  get #fitting() {
    const { offsetWidth, offsetHeight } = this.el;
    return Math.min(
      1,
      (offsetWidth - 2 * PADDING - 1) / this.#size.width,
      (offsetHeight - 2 * PADDING) / this.#size.height,
    );
  }

  /** @param {number} scale */
  #setScale(scale) {
    this.#scale = scale;
    this.#stage.style.scale = String(scale);
    this.#sheet.style.width = `${Math.floor(this.#size.width * scale)}px`;
    this.#sheet.style.height = `${Math.floor(this.#size.height * scale)}px`;
  }

  /** @param {number} factor @param {{x: number, y: number}} [fixed] the point on the screen that stays; the middle by default */
  #zoom(factor, fixed) {
    const frame = this.el.getBoundingClientRect();
    const { x, y } = fixed ?? { x: frame.x + frame.width / 2, y: frame.y + frame.height / 2 };
    const scale = Math.min(MAX_SCALE, Math.max(this.#scale * factor, Math.min(this.#fitting, LEGIBLE_SCALE)));
    const growth = scale / this.#scale;
    const before = this.#stage.getBoundingClientRect();
    this.#zoomed = true;
    this.#setScale(scale);
    const after = this.#stage.getBoundingClientRect();
    this.el.scrollBy(after.x + (x - before.x) * growth - x, after.y + (y - before.y) * growth - y);
  }

  /** @param {PointerEvent & {target: Element}} event */
  #grab({ pointerType, pointerId, button, target }) {
    if (pointerType === "mouse" && button === 0 && !target.closest("a, path")) this.el.setPointerCapture(pointerId);
  }

  /** @param {PointerEvent} event */
  #drag({ pointerType, pointerId, movementX, movementY }) {
    if (pointerType === "mouse" && this.el.hasPointerCapture(pointerId)) this.el.scrollBy(-movementX, -movementY);
  }

  /** A pinch on a touchpad also arrives as Ctrl and wheel. @param {WheelEvent} event */
  #wheel(event) {
    if (!event.ctrlKey && !event.metaKey) return;
    event.preventDefault();
    this.#zoom(STEP ** Math.max(-1, Math.min(1, -event.deltaY / 25)), event);
  }

  /** @param {TouchEvent} event */
  #touch({ type, touches: [a, b] }) {
    if (!b) return;
    const distance = Math.hypot(a.clientX - b.clientX, a.clientY - b.clientY);
    const middle = { x: (a.clientX + b.clientX) / 2, y: (a.clientY + b.clientY) / 2 };
    if (type === "touchmove" && this.#pinch) this.#zoom(distance / this.#pinch, middle);
    this.#pinch = distance;
  }

  /** @param {KeyboardEvent} event */
  #key({ key, ctrlKey, metaKey }) {
    const factor = { "+": STEP, "=": STEP, "-": 1 / STEP, 0: this.#fitting / this.#scale }[key];
    if (factor && !ctrlKey && !metaKey) this.#zoom(factor);
  }
}
