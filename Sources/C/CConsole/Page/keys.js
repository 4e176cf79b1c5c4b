// The page for browsing keys. Its address holds the database, the prefix, the filters and the open key.

import { changeIfUnchanged } from "./api.js";
import { ChangesView } from "./changes.js";
import { button, databaseChoice, h, menu } from "./dom.js";
import { EtcdValueView, keyspaceIn, offerKeyspace, offerKeyspaces } from "./etcd.js";
import { openForm, wordField } from "./forms.js";
import { KeyList } from "./listing.js";
import { collections, typeLabel, typeNames } from "./types.js";
import { ValueView } from "./value.js";
import { escaped, isSame, unescaped } from "./words.js";

const typingMilliseconds = 250;
const typeOptions = typeNames.map((name) => [name, typeLabel(name)]);
const delimiters = [":", "/", ".", "-", "_", "none"];
const defaults = { db: "0", prefix: "", type: "", by: ":" };

export function keysPage() {
  let chosen, list, value, changes, typing;

  const address = (choices) => {
    const all = Object.entries({ ...chosen, ...choices }).filter(([name, text]) => text !== defaults[name]);
    return `#/keys?${new URLSearchParams(all)}`;
  };
  const links = { key: (name) => address({ key: escaped(name) }), folder: (name) => address({ prefix: escaped(name) }) };
  const search = () => location.replace(address(Object.fromEntries(Object.entries(controls).map(([name, control]) => [name, control.value]))));

  const menus = {
    db: databaseChoice(() => {
      // etcd's keys are usually paths.
      const keyspace = keyspaceIn(controls.db.value);
      if (!keyspace !== !keyspaceIn(chosen.db)) controls.by.value = keyspace ? "/" : defaults.by;
      search();
    }),
    type: menu("Type", [["", "all"], ...typeOptions], search),
    by: menu("Folders by", delimiters.map((text) => [text, text]), search),
  };
  const input = h("input.mono", {
    type: "search", placeholder: "user:", spellcheck: "false", autocapitalize: "off",
    oninput() {
      clearTimeout(typing);
      typing = setTimeout(search, typingMilliseconds);
    },
  });
  const controls = { db: menus.db.select, prefix: input, type: menus.type.select, by: menus.by.select };
  const newKey = button("New key", create, "primary");
  const [listPlace, feed] = [h("div"), h("div")];
  const detail = h("section.card", { id: "value", "aria-label": "The open key" });
  const element = h("div.stack",
    h("h1.unseen", "Keys"),
    h("form.toolbar.filters", { role: "search", onsubmit: (event) => (event.preventDefault(), search(), list.load()) },
      menus.db.element, h("label.field.grow", h("span", "Keys that start with"), input), menus.type.element, menus.by.element, newKey),
    h("div.browser", listPlace, h("div.stack", detail, feed)));

  function follow(events) {
    list.follow(events);
    if (value && (!events || events.some((event) => event.kind === "flush" || isSame(event.name, value.name)))) value.load();
  }

  function create() {
    const name = wordField("Key", chosen.prefix);
    const { select: type, element: typeField } = menu("Type", typeOptions, showFields);
    const place = h("div");
    let fields;
    function showFields() {
      fields = collections[type.value]?.fields.map((label) => wordField(label)) ?? [wordField("Value", "", { isLong: true })];
      place.replaceChildren(h("div.stack", fields.map((field) => field.element)));
    }
    async function submit() {
      const [key, words] = [unescaped(name.read()), fields.map((field) => field.read())];
      if (key === "") throw new Error("Give the key a name.");
      const commands = collections[type.value]?.add(key, words) ?? [["SET", key, words[0]]];
      if (!(await changeIfUnchanged({ database: Number(chosen.db), name: key, version: "0" }, commands))) {
        throw new Error("This key already exists, so nothing was saved. Choose another name, or open the key to edit it.");
      }
      location.assign(links.key(key));
      list.load();
    }
    showFields();
    openForm({ title: "New key", action: "Create", content: [name.element, typeField, place], submit });
  }

  async function show(query) {
    const among = (name, allowed) => (allowed.includes(query.get(name)) ? query.get(name) : defaults[name]);
    const asked = { db: `${Number(query.get("db")) & 15}`, prefix: query.get("prefix") ?? "", type: among("type", typeNames), by: among("by", delimiters) };
    const keyspace = keyspaceIn(query.get("db"));
    if (keyspace) {
      Object.assign(asked, { db: query.get("db"), type: "" });
      offerKeyspace(controls.db, keyspace);
    }
    if (!chosen) offerKeyspaces(controls.db);
    newKey.hidden = menus.type.element.hidden = Boolean(keyspace);
    const isNewList = Object.keys(asked).some((name) => asked[name] !== chosen?.[name]);
    const hadFocus = listPlace.contains(document.activeElement);
    chosen = asked;
    const [database, prefix] = [Number(chosen.db), unescaped(chosen.prefix)];
    value?.stop();
    const name = unescaped(query.get("key") ?? "");
    value = !query.has("key") ? null : keyspace ? new EtcdValueView(keyspace, name) : new ValueView(database, name, () => list.load());
    detail.replaceChildren(value?.element ?? h("p.empty", "Choose a key to see its value."));
    detail.classList.toggle("unchosen", !value);
    if (isNewList) {
      for (const [name, control] of Object.entries(controls)) if (control !== input || document.activeElement !== input) control.value = chosen[name];
      list?.stop();
      changes?.stop();
      list = new KeyList({ database, keyspace, prefix, type: chosen.type, delimiter: chosen.by === "none" ? "" : chosen.by }, links);
      changes = keyspace ? null : new ChangesView(database, prefix, links.key, follow);
      listPlace.replaceChildren(list.element);
      feed.replaceChildren(changes?.element ?? "");
      list.load();
      if (hadFocus) list.element.focus({ preventScroll: true });
    }
    list.mark(value?.name);
    await value?.load();
    if (!isNewList) detail.querySelector("h2")?.focus();
  }

  return { element, show, leave: () => (clearTimeout(typing), [list, value, changes].forEach((part) => part?.stop())) };
}
