import { logIn } from "./api.js";
import { h, problem } from "./dom.js";

/** The form that a secured cluster shows first; `onDone` is called after a successful login. */
export function loginPage(onDone) {
  const name = h("input", { name: "username", autocomplete: "username", autocapitalize: "off", spellcheck: "false" });
  const secret = h("input", { name: "password", type: "password", autocomplete: "current-password", required: true });
  const notices = h("div");
  async function onsubmit(event) {
    event.preventDefault();
    try {
      await logIn(name.value.trim(), secret.value);
      onDone();
    } catch (error) {
      notices.replaceChildren(problem(error));
      secret.select();
    }
  }
  return h("form.card.login", { onsubmit },
    h("h1", "Log in"),
    h("p.muted", "This cluster is secured. To use a token, leave the user name empty. A login lasts 12 hours."),
    !isSecureContext && h("p.notice.warn", "This connection is not encrypted, so others on the network can read your password."),
    h("label.field", h("span", "User name"), name),
    h("label.field", h("span", "Password or token"), secret),
    notices,
    h("button.primary", "Log in"));
}
