import { decode, encode, match } from "./address.js";
import { fill, h } from "./dom.js";

/**
 * Page is one visit to an address. A view draws into root and ties all that it starts to signal.
 * @typedef {object} Page
 * @property {HTMLElement} root
 * @property {Record<string, string>} params the ":name" parts of the route
 * @property {URLSearchParams} query always current
 * @property {AbortSignal} signal aborts when the reader leaves
 * @property {(changes: import("./address.js").Query) => void} setQuery rewrites the address and draws nothing
 * @property {() => void} [onQuery] if a view sets it, a link that changes only the query calls it and keeps the page
 */

/** @typedef {(page: Page) => unknown} View may be async */

/** Returns the link to a page. @param {(string | number)[]} path @param {import("./address.js").Query} [query] */
export function href(path, query) {
  return `#/${encode(path, query)}`;
}

/** Router shows the view that the address names. Addresses are in the fragment, so the server has one page to serve. */
export class Router {
  #outlet;
  #options;
  #visit = new AbortController();
  #path = "";
  /** @type {Page | undefined} */
  #page;

  /**
   * @param {HTMLElement} outlet
   * @param {{routes: Record<string, View>, unknown: View, failure: (error: unknown) => Node}} options
   */
  constructor(outlet, options) {
    this.#outlet = outlet;
    this.#options = options;
  }

  /** Shows the current address. */
  follow() {
    const { path, query } = decode(location.hash);
    if (this.#page?.onQuery && encode(path) === this.#path) {
      this.#page.query = query;
      return this.#page.onQuery();
    }
    for (const [pattern, view] of Object.entries(this.#options.routes)) {
      const params = match(pattern, path);
      if (params) return this.show(view, params);
    }
    return this.show(this.#options.unknown);
  }

  /** Ends the current visit and shows a view. @param {View} view @param {Record<string, string>} params */
  async show(view, params = {}) {
    this.#visit.abort();
    this.#visit = new AbortController();
    const { path, query } = decode(location.hash);
    /** @type {Page} */
    const page = {
      root: h("div", { class: "page" }),
      params,
      query,
      signal: this.#visit.signal,
      setQuery(changes) {
        if (page.signal.aborted) return;
        history.replaceState(null, "", href(path, { ...Object.fromEntries(page.query), ...changes }));
        page.query = decode(location.hash).query;
      },
    };
    fill(this.#outlet, page.root);
    if (this.#page) this.#outlet.focus({ preventScroll: true });
    scrollTo(0, 0);
    this.#page = page;
    this.#path = encode(path);
    try {
      await view(page);
    } catch (error) {
      if (!page.signal.aborted) fill(page.root, this.#options.failure(error));
    }
  }
}
