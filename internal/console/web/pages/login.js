import { send, url } from "../lib/api.js";
import { fill, h } from "../lib/dom.js";
import { handleSubmit } from "../ui/dialog.js";
import { field, header } from "../ui/parts.js";

/** @import { Session } from "../main.js" */

/**
 * Asks for a password or a token. It leaves the address alone, so that a link leads to its page after the login.
 * @param {import("../lib/router.js").Page} page
 * @param {{login: Session["login"], token: string | null, enter: (session: Session) => void}} options
 */
export function loginPage({ root }, { login, token, enter }) {
  const byToken = login === "token";
  const user = h("input", { name: "user", autocomplete: "username", autocapitalize: "none", required: true });
  const secret = h("input", {
    name: byToken ? "token" : "password",
    type: "password",
    autocomplete: byToken ? "off" : "current-password",
    required: true,
  });
  const about = byToken
    ? "Open the link that Millrace printed when it started, or paste its token or that of --admin-login-file."
    : "Use the same user and password as for a Kafka client.";
  const problem = h("div");
  const form = h(
    "form",
    { class: "card stack login" },
    header({ title: "Log in", about }),
    byToken ? field("Token", secret) : [field("User", user), field("Password", secret)],
    problem,
    h("button", { class: "primary" }, "Log in"),
  );
  handleSubmit(form, problem, async () =>
    enter(await send("POST", url(["session"]), Object.fromEntries(new FormData(form)))),
  );
  fill(root, form);
  (byToken ? secret : user).focus();
  if (byToken && token) {
    secret.value = token;
    form.requestSubmit();
  }
}
