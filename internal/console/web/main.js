// The shell: the session, the masthead and the state of the connection. routes.js lists the pages.

import { decode } from "./lib/address.js";
import { ApiError, connection, PROMPT_MS, poll, send, server, url } from "./lib/api.js";
import { fill, h, patch } from "./lib/dom.js";
import { time } from "./lib/format.js";
import { href, Router } from "./lib/router.js";
import { loginPage } from "./pages/login.js";
import { routes, sections } from "./routes.js";
import { button, empty, failure, header, notice } from "./ui/parts.js";

/**
 * @typedef {object} Session
 * @property {"none" | "password" | "token"} login
 * @property {boolean} can_log_in with a password, even if none is needed
 * @property {boolean} authenticated
 * @property {string} [principal]
 * @property {boolean} queries
 * @property {string} version
 * @property {"run" | "server"} command
 */

const [main, skip, nav, account, banner] = ["main", "skip", "sections", "account", "connection"].map(
  (id) => /** @type {HTMLElement} */ (document.getElementById(id)),
);
const router = new Router(main, { routes, unknown: unknownPage, failure: failedPage });

/** @type {Session | undefined} */
let session;
let watching = new AbortController();
let heardAt = Date.now();
/** Tells the other tabs of a logout. A hidden one would not ask. */
const otherTabs = new BroadcastChannel(`logout ${location.pathname}`);

/** Shows what the address and the session call for. */
function navigate() {
  const token = new URLSearchParams(location.hash.slice(1)).get("token");
  if (location.hash.startsWith("#token=")) history.replaceState(null, "", href([]));
  drawMasthead();
  if (!session) return router.show((page) => connect(page, token));
  return session.authenticated ? router.follow() : askLogin(session.login, token);
}

/** @param {Session["login"]} login @param {string | null} token */
function askLogin(login, token) {
  router.show((page) => loginPage(page, { login, token, enter }));
}

/** @param {Session | undefined} next undefined asks the server */
function enter(next) {
  session = next;
  for (const dialog of document.querySelectorAll("dialog")) dialog.close();
  document.title = "Millrace";
  watching.abort();
  watching = new AbortController();
  if (next) watch(next, watching.signal);
  server.queries = Boolean(next?.queries);
  server.needsLogin = next?.login !== "none";
  navigate();
}

/**
 * Keeps asking for the session, so that even a page that asks nothing itself notices a silent server and the end of
 * its login. That takes no request to the log.
 * @param {Session} shown @param {AbortSignal} signal
 */
function watch(shown, signal) {
  /** @param {Session} now */
  const compare = (now) =>
    shown.authenticated && (!now.authenticated || now.principal !== shown.principal) && enter(now);
  poll(url(["session"]), signal, compare, { silentMs: PROMPT_MS });
}

/**
 * Asks for the session until the server answers.
 * @param {import("./lib/router.js").Page} page @param {string | null} token from the link that Millrace printed
 */
function connect({ root, signal }, token) {
  /** @param {Session} answer */
  function answered(answer) {
    if (answer.authenticated || !token) enter(answer);
    else askLogin(answer.login, token);
  }
  poll(url(["session"]), signal, answered, { silentMs: PROMPT_MS, onError: (error) => patch(root, failedPage(error)) });
}

async function logOut() {
  try {
    await send("DELETE", url(["session"]));
    otherTabs.postMessage(null);
    enter(undefined);
  } catch (error) {
    fill(banner, failure(error));
  }
}

function drawMasthead() {
  const [current = "health"] = decode(location.hash).path;
  const links = Object.entries(sections).map(([path, text]) =>
    h("a", { href: href([path]), "aria-current": path === current ? "page" : null }, text),
  );
  patch(nav, session?.authenticated && links);
  patch(account, h("span", { class: "optional" }, session?.version), session?.authenticated && visitor(session));
}

/** @param {Session} session */
function visitor({ principal, can_log_in }) {
  if (principal !== "User:ANONYMOUS")
    return [h("b", null, principal?.replace(/^User:/, "")), button("Log out", logOut)];
  return can_log_in && button("Log in", () => askLogin("password", null));
}

/** @param {import("./lib/router.js").Page} page */
function unknownPage({ root }) {
  const home = h("a", { href: href(["pipelines"]) }, "Go to the pipelines");
  const text = `The console has no page at /${decode(location.hash).path.join("/")}`;
  fill(root, header({ title: "Page not found" }), h("div", { class: "card" }, empty(text, home)));
}

/** @param {unknown} error */
function failedPage(error) {
  const title = error instanceof ApiError && error.status === 404 ? "Not found" : "Cannot show this page";
  return h("div", { class: "stack" }, header({ title, actions: button("Try again", navigate) }), failure(error));
}

/** @param {boolean} reachable */
function showConnection(reachable) {
  const known = document.body.classList.contains("disconnected");
  document.body.classList.toggle("disconnected", !reachable);
  if (reachable) {
    heardAt = server.now();
    fill(banner);
  }
  if (reachable || known) return;
  const text = ` Millrace has not answered since ${time(heardAt).slice(-8)} UTC, so this page is out of date. It continues when Millrace is back.`;
  fill(banner, notice("warn", h("b", null, "Disconnected."), text));
}

/** Lets "/" focus the page's search box. @param {KeyboardEvent} event */
function focusSearch(event) {
  const box = main.querySelector("[type=search]");
  if (event.key !== "/" || !(box instanceof HTMLElement) || document.activeElement?.matches("input, textarea, select"))
    return;
  event.preventDefault();
  box.focus();
}

connection.addEventListener("reachable", () => showConnection(true));
connection.addEventListener("unreachable", () => showConnection(false));
connection.addEventListener("unauthorized", () => session?.authenticated && enter(undefined));
otherTabs.addEventListener("message", () => session?.authenticated && enter(undefined));
// A link to the current address changes no hash, but must still lead out of the login form or an error.
nav.addEventListener(
  "click",
  ({ target }) => target instanceof HTMLAnchorElement && target.hash === location.hash && navigate(),
);
skip.addEventListener("click", () => main.focus());
addEventListener("keydown", focusSearch);
addEventListener("hashchange", navigate);
navigate();
