// Starts the console: the header, the login, and the page that the address names.
//
// A page is {element, show?(query), update?(monitor, judged), leave?(), isKept?}.

import { logOut, session } from "./api.js";
import { commandsPage } from "./commands.js";
import { announce, button, h, patch, problem } from "./dom.js";
import { eventsPage } from "./events.js";
import { openForm } from "./forms.js";
import { judge } from "./health.js";
import { keysPage } from "./keys.js";
import { loginPage } from "./login.js";
import { Monitor } from "./monitor.js";
import { overviewPage } from "./overview.js";

const makers = new Map([["#/", overviewPage], ["#/events", eventsPage], ["#/keys", keysPage], ["#/commands", commandsPage]]);
const [content, navigation, header] = ["content", "pages", "session"].map((id) => document.getElementById(id));
const pages = new Map();
let monitoring, monitor, judged, path;

function start() {
  [monitoring, monitor] = [new AbortController(), new Monitor()];
  monitor.run(monitoring.signal, () => {
    if (!monitor.cluster) return content.replaceChildren(problem(monitor.failure));
    const before = judged?.verdict.title;
    judged = judge(monitor);
    if (judged.verdict.title !== before) announce(judged.verdict.title);
    if (path) update();
    else navigate();
  });
}

function navigate() {
  if (!judged) return;
  const [asked, query] = location.hash.split(/\?(.*)/s);
  const next = makers.has(asked) ? asked : "#/";
  if (next !== path) {
    const isFirst = !path;
    leave();
    path = next;
    if (!pages.has(path)) pages.set(path, makers.get(path)());
    content.replaceChildren(pages.get(path).element);
    navigation.hidden = false;
    for (const link of navigation.children) link.ariaCurrent = link.hash === path ? "page" : null;
    if (!isFirst) content.focus({ preventScroll: true });
    scrollTo(0, 0);
  }
  pages.get(path).show?.(new URLSearchParams(query));
  update();
}

function leave() {
  const page = pages.get(path);
  page?.leave?.();
  if (!page?.isKept) pages.delete(path);
  document.querySelector("dialog")?.close();
}

function update() {
  const [{ cluster }, { level, title }] = [monitor, judged.verdict];
  document.title = `${path === "#/" || level !== "good" ? title : navigation.querySelector("[aria-current]").textContent} · kv`;
  patch(document.getElementById("cluster"), cluster.clusterName === "kv" ? "console" : cluster.clusterName);
  patch(header,
    h("span", path !== "#/" && h(`a.badge.${level}`, { href: "#/" }, title)),
    cluster.loggedIn && [h("span.muted.user", cluster.user), button("Log out", endLogin, "quiet")]);
  pages.get(path).update?.(monitor, judged);
}

/** Only a node can end the login, so a failure must not look like a logout. */
function endLogin() {
  const submit = () => logOut().then(() => location.reload());
  submit().catch((error) => openForm({ title: "You are still logged in", action: "Try again", content: problem(error), submit }));
}

session.addEventListener("unauthenticated", () => {
  if (monitoring.signal.aborted) return;
  monitoring.abort();
  leave();
  pages.clear();
  judged = path = undefined;
  navigation.hidden = true;
  document.title = "Log in · kv";
  header.replaceChildren();
  content.replaceChildren(loginPage(start));
  content.querySelector("input").focus();
});
addEventListener("hashchange", navigate);
document.getElementById("skip").onclick = () => content.focus();
start();
