import { fill, h, set, setText } from "../../lib/dom.js";
import { integer, plural } from "../../lib/format.js";
import { namesAt, sourcesAt } from "./names.js";

/** @import { Field } from "../pipeline/model.js" */

const MAX_NAMES = 8;

/** Completion offers names below a box of SQL. The focus stays in the box, whose keys work as usual until one is chosen. */
export class Completion {
  /** @type {import("./names.js").Vocabulary} */
  vocabulary = { sources: [], reserved: [] };
  #box;
  #describe;
  /** @type {Map<string, Field[]>} by source */
  #columns = new Map();
  /** @type {ReturnType<typeof namesAt> | undefined} */
  #offer;
  #chosen = -1;
  #list = h("div", { id: "names", role: "listbox", "aria-label": "Names" });
  #more = h("small", { class: "muted" });
  #popup = h("div", { class: "names", hidden: true }, this.#list, this.#more);
  #status = h("span", { class: "spoken", "aria-live": "polite" });
  el = h("div", null, this.#popup, this.#status);

  /** @param {HTMLTextAreaElement} box @param {(source: string) => Promise<Field[]>} describe */
  constructor(box, describe) {
    this.#box = box;
    this.#describe = describe;
    set(box, {
      "aria-autocomplete": "list",
      "aria-controls": "names",
      oninput: () => this.#open(),
      onkeydown: (event) => this.#key(event),
      onclick: () => this.close(),
      onblur: () => this.close(),
    });
    set(this.#popup, { onmousedown: (event) => event.preventDefault() }); // which would take the focus
  }

  close() {
    this.#offer = undefined;
    this.#chosen = -1;
    this.#draw();
  }

  #open(asked = false) {
    const { value, selectionStart } = this.#box;
    const sources = sourcesAt(value, selectionStart, this.vocabulary.sources);
    const columns = sources.flatMap((source) => this.#columnsOf(source, asked));
    this.#offer = namesAt(value, selectionStart, this.vocabulary, columns, asked);
    this.#chosen = -1;
    this.#draw();
  }

  /** Returns none at first, and offers them once they have arrived. @param {string} source @param {boolean} asked */
  #columnsOf(source, asked) {
    if (!this.#columns.has(source)) {
      this.#columns.set(source, []);
      this.#describe(source).then((columns) => {
        this.#columns.set(source, columns);
        if (this.#offer && this.#chosen < 0) this.#open(asked || this.#offer.names.length > 0);
      });
    }
    return this.#columns.get(source) ?? [];
  }

  /** @param {KeyboardEvent} event */
  #key(event) {
    const { key, ctrlKey, metaKey, shiftKey } = event;
    const count = Math.min(this.#offer?.names.length ?? 0, MAX_NAMES);
    const plain = count > 0 && !(ctrlKey || metaKey || shiftKey || event.isComposing);
    if (key === " " && ctrlKey) this.#open(true);
    else if (plain && key === "ArrowDown") this.#chosen = (this.#chosen + 1) % count;
    else if (plain && key === "ArrowUp" && this.#chosen >= 0) this.#chosen--;
    else if (plain && (key === "Tab" || (key === "Enter" && this.#chosen >= 0))) this.#take(Math.max(this.#chosen, 0));
    else return /^(Escape|Enter|Arrow|Home|End|Page)/.test(key) && this.close();
    event.preventDefault();
    this.#draw();
  }

  /** @param {number} i */
  #take(i) {
    if (!this.#offer) return;
    const { from, to, names } = this.#offer;
    this.#box.setSelectionRange(from, to);
    document.execCommand("insertText", false, names[i].text); // unlike setRangeText, it can be undone
    this.close();
  }

  #draw() {
    const names = this.#offer?.names ?? [];
    const options = names
      .slice(0, MAX_NAMES)
      .map(({ name, kind }, i) =>
        h(
          "div",
          { id: `name-${i}`, role: "option", "aria-selected": i === this.#chosen, onclick: () => this.#take(i) },
          h("span", { class: "mono" }, name),
          " ",
          h("span", { class: "muted" }, kind),
        ),
      );
    fill(this.#list, options);
    fill(this.#more, names.length > MAX_NAMES && `${integer(names.length - MAX_NAMES)} more; keep typing`);
    this.#popup.hidden = !names.length;
    set(this.#box, { "aria-activedescendant": options[this.#chosen]?.id });
    setText(this.#status, names.length ? `${plural(names.length, "name")}. The down arrow chooses one.` : "");
  }
}
