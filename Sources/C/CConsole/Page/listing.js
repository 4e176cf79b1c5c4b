// The list of keys and folders. Unlike a cursor of SCAN, a key stays valid as the start of a page.

import { request, runCommands } from "./api.js";
import { button, h, patch, problem, unseen } from "./dom.js";
import { count, duration, size, whole } from "./format.js";
import { Pager } from "./pager.js";
import { collections, typeLabel } from "./types.js";
import { brief, bytesOf, isSame, percentEncoded, startsWith, wordIn, wordOf } from "./words.js";

const pageEntries = 50;
const folderShape = "M2 4.5A1.5 1.5 0 0 1 3.5 3h2.8l1.5 1.7h4.7A1.5 1.5 0 0 1 14 6.2v5.3a1.5 1.5 0 0 1-1.5 1.5h-9A1.5 1.5 0 0 1 2 11.5z";

export class KeyList {
  element = h("section.card.key-list", { "aria-label": "Keys", tabindex: -1 });
  #pager = new Pager();
  #page = { entries: [], isLoading: true };
  #loadCount = 0;
  #openKey;

  /** `selection` has the database or etcd keyspace, prefix, delimiter and type. `links` gives the addresses of a `key` and a `folder`. */
  constructor(selection, links) {
    Object.assign(this, { selection, links });
  }

  /** Fills a page. A rare type takes many requests, and the list then shows the progress. */
  async load() {
    const number = ++this.#loadCount;
    const page = { entries: [], examined: 0, next: this.#pager.cursor };
    try {
      for (let requestCount = 1; ; requestCount++) {
        await this.#extend(page);
        if (number !== this.#loadCount) return;
        page.isSearching = page.next !== undefined && page.entries.length < pageEntries;
        page.wasSlow = requestCount > 1;
        if (!page.isSearching) break;
        this.#show(page);
      }
    } catch (error) {
      Object.assign(page, { error, isSearching: false });
    }
    if (number === this.#loadCount) this.#show(page);
  }

  async #extend(page) {
    const { database, keyspace, prefix, delimiter, type } = this.selection;
    const bytes = Object.entries({ prefix, delimiter, start: page.next ?? "" }).map(([name, word]) => `${name}=${percentEncoded(bytesOf(word))}`);
    const place = keyspace ? `keyspace=${keyspace}` : `database=${database}`;
    const answer = await request(`v1/browse?${place}&limit=${pageEntries - page.entries.length}&${bytes.join("&")}${type && `&type=${type}`}`);
    const entries = answer.entries.map((entry) => ({ ...entry, name: wordIn(entry, entry.type ? "key" : "folder") }));
    if (!keyspace) await measure(database, entries.filter((entry) => entry.type));
    page.entries.push(...entries);
    page.examined += answer.examined;
    page.next = answer.next === undefined ? undefined : { base64: answer.next };
  }

  #show(page) {
    this.#page = { ...page, entries: [...page.entries] };
    this.#draw();
  }

  stop() {
    this.#loadCount++;
    if (this.#page.isSearching) this.#show({ ...this.#page, isSearching: false, isStopped: true });
  }

  /** Highlights the open key. */
  mark(name) {
    this.#openKey = name;
    this.#draw();
  }

  /** Reloads the page if these changes may affect it; null stands for unknown changes. A long search is not repeated. */
  follow(events) {
    const { entries, isSearching, isStopped, wasSlow } = this.#page;
    const isCovered = ({ name, type }) => entries.some((entry) =>
      entry.type ? entry.type === type && isSame(entry.name, name) : !entry.exact && startsWith(name, entry.name));
    if (!isSearching && !isStopped && !wasSlow && !events?.every((event) => event.kind !== "flush" && isCovered(event))) this.load();
  }

  #draw() {
    const { entries, next, error, examined, isLoading, isSearching, isStopped } = this.#page;
    const folders = this.#folders();
    const hiddenCount = bytesOf(folders.at(-1) ?? "").length;
    patch(this.element,
      h("nav.path", { "aria-label": "Folders", hidden: !folders.length },
        h("a", { href: this.links.folder("") }, "All keys"),
        folders.map((name, index) => h("a", { href: this.links.folder(name) }, brief(rest(name, bytesOf(folders[index - 1] ?? "").length), 40)))),
      h("ul", entries.map((entry) => h("li", this.#row(entry, hiddenCount)))),
      error ? problem(error)
        : isSearching || isStopped ? h("div.progress", h("span.muted", `${isStopped ? "Stopped after" : "Searched"} ${count(examined, "key")}`),
          isSearching && button("Stop", () => this.stop()))
        : !entries.length && h("p.empty", isLoading ? "Loading…" : this.#absence()),
      !isSearching && this.#pager.controls("Pages of keys", error ? undefined : next, () => this.load()));
  }

  #absence() {
    const { keyspace, prefix, type } = this.selection;
    if (this.#pager.cursor) return "There are no more keys.";
    return type ? `No ${typeLabel(type)} was found here.` : prefix ? "No key starts with this prefix." : `This ${keyspace ? "keyspace" : "database"} has no keys yet.`;
  }

  /** The folders that contain the prefix, outermost first. */
  #folders() {
    const [bytes, [mark]] = [bytesOf(this.selection.prefix), bytesOf(this.selection.delimiter)];
    return [...bytes.keys()].filter((index) => bytes[index] === mark).map((index) => wordOf(bytes.subarray(0, index + 1)));
  }

  /** Shows a name without its folder; screen readers get the whole name. */
  #row({ name, type, count: keyCount, exact, length, expiresAt }, hiddenCount) {
    const bytes = bytesOf(name);
    const cut = bytes.length > hiddenCount ? hiddenCount : 0;
    const label = h("span.mono", unseen(brief(wordOf(bytes.subarray(0, cut)))), brief(rest(name, cut)) || "(the empty key)");
    if (!type) {
      return h("a.folder", { href: this.links.folder(name) },
        h("svg", { viewBox: "0 0 16 16", "aria-hidden": "true" }, h("path", { d: folderShape })), label, " ",
        h("span.muted", exact ? count(keyCount, "key") : `${whole(keyCount)}+ keys`));
    }
    const kind = collections[type];
    const facts = [
      length !== undefined && (kind ? count(length, ...kind.unit) : size(length)),
      expiresAt && `expires in ${duration(Math.max(0, expiresAt - Date.now()))}`,
    ];
    return h("a.key", { href: this.links.key(name), "aria-current": this.#openKey !== undefined && isSame(name, this.#openKey) && "true" },
      label, " ", h(`span.type.is-${type}`, this.selection.keyspace ? "etcd" : typeLabel(type)), " ", h("span.muted", facts.filter(Boolean).join(" · ")));
  }
}

const rest = (name, byteCount) => wordOf(bytesOf(name).subarray(byteCount));

/** Adds `length` to each key. A key gets none if the user may not ask for it, or if its type has just changed. */
async function measure(database, keys) {
  if (!keys.length) return;
  const commands = keys.map(({ name, type }) => [collections[type]?.length ?? "STRLEN", name]);
  const { replies } = await runCommands(database, commands).catch(() => ({ replies: [] }));
  replies.forEach((reply, index) => reply?.number && (keys[index].length = Number(reply.number)));
}
