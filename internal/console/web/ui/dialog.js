import { prepareAction } from "../lib/api.js";
import { fill, h, set } from "../lib/dom.js";
import { codeBlock } from "./json.js";
import { button, failure } from "./parts.js";

/** @typedef {(address: string, body?: unknown) => Promise<any>} Post sends an action, unless its dialog is cancelled first */

/**
 * Opens a modal form. The browser traps the focus, closes on Escape and gives the focus back.
 * @param {object} options
 * @param {string} options.title
 * @param {import("../lib/dom.js").Child} options.body
 * @param {string} options.action the text of the submit button
 * @param {boolean} [options.danger]
 * @param {(post: Post) => unknown} options.onSubmit may be async; the dialog stays open if it returns false or throws
 */
export function openDialog({ title, body, action, danger, onSubmit }) {
  const problem = h("div");
  const submit = h("button", { class: danger ? "danger solid" : "primary" }, action);
  const cancel = button("Cancel", close);
  const buttons = h("div", { class: "toolbar end" }, cancel, submit);
  const form = h("form", { class: "stack" }, h("h2", null, title), body, problem, buttons);
  const el = h("dialog", { "aria-label": title }, form);

  function close() {
    el.close();
  }
  /** @type {Post} */
  async function post(address, content) {
    const send = await prepareAction();
    if (!el.open) throw new Error("Cancelled");
    allowCancel(false); // it is too late for that
    return send(address, content).finally(() => allowCancel(true));
  }
  /** @param {boolean} allowed */
  function allowCancel(allowed) {
    cancel.disabled = !allowed;
    set(el, { closedby: allowed ? null : "none" });
  }
  handleSubmit(form, problem, async () => (await onSubmit(post)) === false || close());
  el.addEventListener("cancel", (event) => cancel.disabled && event.preventDefault());
  addEventListener("hashchange", close);
  el.addEventListener("close", () => {
    removeEventListener("hashchange", close);
    el.remove();
  });
  document.body.append(el);
  el.showModal();
  return { el, submit, close };
}

/**
 * Shows a text, with a button that copies it.
 * @param {string} title @param {string} text @param {import("../lib/dom.js").Child} hint what to do with it
 * @param {Element[]} warnings
 */
export function offerCopy(title, text, hint, warnings = []) {
  const body = [h("p", { class: "muted" }, hint), ...warnings, codeBlock(text)];
  openDialog({ title, body, action: "Copy", onSubmit: () => navigator.clipboard.writeText(text) }).submit.focus();
}

/**
 * Runs action for one submission at a time, and shows its error in problem.
 * @param {HTMLFormElement} form @param {Element} problem @param {() => Promise<unknown>} action
 */
export function handleSubmit(form, problem, action) {
  form.addEventListener("submit", async (event) => {
    event.preventDefault();
    if (form.ariaBusy) return;
    form.ariaBusy = "true";
    fill(problem);
    await action().catch((error) => fill(problem, failure(error)));
    form.ariaBusy = null;
  });
}
