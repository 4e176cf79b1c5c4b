// The page for browsing keys. Its address holds the database, the prefix and the open key.

import { changeIfUnchanged } from "./api.js";
import { ChangesView } from "./changes.js";
import { button, databaseChoice, h, patch, problem } from "./dom.js";
import { openForm, wordField } from "./forms.js";
import { listKeys } from "./listing.js";
import { Pager } from "./pager.js";
import { collections, typeLabel } from "./types.js";
import { ValueView } from "./value.js";
import { brief, escaped, isSame, unescaped } from "./words.js";

const typingMilliseconds = 250;

export function keysPage() {
  let database, prefix, pager, value, changes, typing;
  let listed = { keys: [] };
  let listCount = 0;

  const address = (choices) => {
    const all = { db: database, prefix, ...choices };
    return `#/keys?${new URLSearchParams(Object.entries(all).filter(([name, text]) => text || name === "key"))}`;
  };
  const linkTo = (name) => address({ key: escaped(name) });
  const search = () => location.replace(address({ db: Number(choice.select.value), prefix: input.value }));

  const choice = databaseChoice(search);
  const input = h("input.mono", {
    type: "search", placeholder: "user:", spellcheck: "false", autocapitalize: "off",
    oninput() {
      clearTimeout(typing);
      typing = setTimeout(search, typingMilliseconds);
    },
  });
  const list = h("section.card.key-list", { "aria-label": "Keys" });
  const detail = h("section.card", { id: "value", "aria-label": "The open key" });
  const feed = h("div");
  const element = h("div.stack",
    h("h1.unseen", "Keys"),
    h("form.toolbar", { role: "search", onsubmit: (event) => (event.preventDefault(), search(), loadList()) },
      choice.element, h("label.field.grow", h("span", "Keys that start with"), input), button("New key", create, "primary")),
    h("div.browser", list, h("div.stack", detail, feed)));

  async function loadList() {
    const number = ++listCount;
    const page = await listKeys(database, unescaped(prefix), pager.cursor).catch((error) => ({ keys: [], error }));
    if (number !== listCount) return;
    listed = page;
    drawList();
  }

  function drawList() {
    const { keys, next, error } = listed;
    const absence = pager.cursor ? "There are no more keys." : prefix ? "No key starts with this prefix." : "This database has no keys yet.";
    patch(list,
      error ? problem(error) : !keys.length ? h("p.empty", absence) : h("ul", keys.map(({ name, type }) =>
        h("li", h("a", { href: linkTo(name), "aria-current": Boolean(value) && isSame(name, value.name) && "true" },
          h("span.mono", brief(name) || "(the empty key)"), " ", h("span.type", typeLabel(type)))))),
      pager.controls("Pages of keys", next, loadList));
  }

  function follow(events) {
    const isOutdated = (event) => listed.keys.find((key) => isSame(key.name, event.name))?.type !== event.type;
    if (!events || events.some(isOutdated)) loadList();
    if (value && (!events || events.some((event) => event.kind === "flush" || isSame(event.name, value.name)))) value.load();
  }

  function create() {
    const name = wordField("Key", prefix);
    const type = h("select", { onchange: showFields }, ["string", ...Object.keys(collections)].map((one) => h("option", { value: one }, typeLabel(one))));
    const place = h("div.stack");
    let fields;
    function showFields() {
      fields = collections[type.value]?.fields.map((label) => wordField(label)) ?? [wordField("Value", "", { isLong: true })];
      place.replaceChildren(...fields.map((field) => field.element));
    }
    async function submit() {
      const [key, words] = [unescaped(name.read()), fields.map((field) => field.read())];
      if (key === "") throw new Error("Give the key a name.");
      const commands = collections[type.value]?.add(key, words) ?? [["SET", key, words[0]]];
      if (!(await changeIfUnchanged({ database, name: key, version: "0" }, commands))) {
        throw new Error("This key already exists, so nothing was saved. Choose another name, or open the key to edit it.");
      }
      location.assign(linkTo(key));
      loadList();
    }
    showFields();
    openForm({ title: "New key", action: "Create", content: [name.element, h("label.field", h("span", "Type"), type), place], submit });
  }

  async function show(query) {
    const chosen = [Number(query.get("db")) & 15, query.get("prefix") ?? ""];
    const isNewList = chosen[0] !== database || chosen[1] !== prefix;
    [database, prefix] = chosen;
    value = query.has("key") ? new ValueView(database, unescaped(query.get("key")), loadList) : null;
    detail.replaceChildren(value?.element ?? h("p.empty", "Choose a key to see its value."));
    detail.classList.toggle("unchosen", !value);
    if (isNewList) {
      choice.select.value = database;
      if (document.activeElement !== input) input.value = prefix;
      pager = new Pager();
      changes?.stop();
      changes = new ChangesView(database, unescaped(prefix), linkTo, follow);
      feed.replaceChildren(changes.element);
      loadList();
    } else {
      drawList();
    }
    await value?.load();
    if (!isNewList) detail.querySelector("h2")?.focus();
  }

  return { element, show, leave: () => (clearTimeout(typing), changes.stop()) };
}
