// Shows one key, and changes it only if it still has the version that was shown.

import { changeIfUnchanged, runChecked } from "./api.js";
import { announce, button, choices, h, patch, problem, table, unseen } from "./dom.js";
import { count, duration, size, whole } from "./format.js";
import { openForm, wordField } from "./forms.js";
import { highlighted, indented, isJSON } from "./json.js";
import { bar } from "./nodes.js";
import { Pager } from "./pager.js";
import { readElements, Search } from "./search.js";
import { collections, typeLabel } from "./types.js";
import { brief, bytesOf, hexDump, isPlain, textOf } from "./words.js";

/** A longer string or element is shown only in part, and cannot be edited here. */
export const shownBytesMax = 128 * 1024;
const dumpedBytesMax = 4096;
const downloadPieceBytes = 1024 * 1024;
const cellLengthMax = 400;
const indentedCellLengthMax = 4000;
const pageElements = 50;

export class ValueView {
  #head = h("div");
  #sought = h("input.mono", { type: "search", spellcheck: "false", autocapitalize: "off", oninput: () => this.#sought.value || this.#find() });
  #finder = h("form.toolbar", { hidden: true, onsubmit: (event) => (event.preventDefault(), this.#find()) }, this.#sought, h("button.plain", "Search"));
  #content = h("div.value-body");
  element = h("div", this.#head, this.#finder, this.#content);
  #pager = new Pager();
  #key = null;
  #search = null;
  /** Whether JSON is indented; until the user chooses, only a string is. */
  #isFormatted;
  #loadCount = 0;
  #newestLoad = null;

  /** `onChange` is called after this view has changed the key. */
  constructor(database, name, onChange) {
    Object.assign(this, { database, name, onChange });
  }

  load() {
    return (this.#newestLoad = this.#load(++this.#loadCount));
  }

  /** A load that a newer one has replaced ends with that one, so that its caller finds the current key. */
  async #load(number) {
    try {
      const key = await this.#read();
      if (number !== this.#loadCount) return this.#newestLoad;
      if (key.type !== this.#key?.type) this.#endSearch();
      this.#key = key;
      this.#draw();
    } catch (error) {
      if (number !== this.#loadCount) return this.#newestLoad;
      patch(this.#head, this.#heading({}));
      patch(this.#content, problem(error));
    }
  }

  stop() {
    this.#search?.stop();
  }

  #draw() {
    const key = this.#key;
    this.#finder.hidden = !key.kind;
    this.#sought.placeholder = this.#sought.ariaLabel = `Search the ${key.kind?.label}`;
    patch(this.#head, this.#heading(key));
    patch(this.#content, this.#body(key));
  }

  #find() {
    this.#endSearch();
    if (!this.#sought.value || !this.#key.kind) return this.#draw();
    this.#search = new Search(this.#key, this.#sought.value, () => this.#draw());
    this.#search.run();
  }

  #endSearch() {
    this.stop();
    this.#search = null;
  }

  /** Reads the key again, and repeats the search in its new elements. */
  async #reload() {
    await this.load();
    if (this.#search) this.#find();
  }

  /** The version is read before the value, so a write in between can only make a later edit fail. */
  async #read() {
    const { database, name } = this;
    const { replies, watch } = await runChecked(database, [["WATCH", name], ["TYPE", name], ["PTTL", name]]);
    const key = { database, name, version: watch[0].version, type: replies[1].status, life: Number(replies[2].number) };
    if (key.type === "none") return key;
    if (this.#key?.type !== key.type) this.#pager = new Pager();
    if (key.type === "string") {
      const [length, start] = (await runChecked(database, [["STRLEN", name], ["GETRANGE", name, "0", `${shownBytesMax - 1}`]])).replies;
      return { ...key, length: Number(length.number), start };
    }
    key.kind = collections[key.type];
    return { ...key, ...(await readElements(key, this.#pager.cursor, pageElements)) };
  }

  #heading(key) {
    const exists = key.length !== undefined;
    const facts = exists && [
      key.kind ? count(key.length, ...key.kind.unit) : size(key.length),
      key.life < 0 ? "never expires" : `expires in ${duration(key.life)}`,
      `version ${key.version}`,
    ];
    return h("div.value-head",
      h("div", h("h2.mono", { tabindex: -1 }, brief(this.name, 1000) || "(the empty key)"),
        exists && h("p.muted", h(`span.type.is-${key.type}`, typeLabel(key.type)), " ", facts.join(" · "))),
      h("div.actions",
        button("Reload", () => this.#reload()),
        exists && [
          key.kind ? button("Add", () => this.#add(key)) : button("Download", () => this.#download(key)),
          !key.kind && key.length <= shownBytesMax && button("Edit", () => this.#editString(key)),
          button("Delete", () => this.#delete(key), "plain.risky"),
        ]));
  }

  #body(key) {
    if (key.type === "none") return h("p.empty", "This key does not exist. It may have been deleted, or have expired.");
    const elements = this.#search?.matches ?? key.elements;
    const hasJSON = key.kind ? elements.some((element) => element.some(isJSONCell)) : key.length <= shownBytesMax && isJSON(key.start);
    const isFormatted = hasJSON && (this.#isFormatted ?? !key.kind);
    const choose = (choice) => ((this.#isFormatted = choice), this.#draw());
    const tools = h("div.progress", { hidden: !hasJSON && !this.#search },
      this.#search && progress(this.#search, key),
      hasJSON && choices("Display", [[true, "Formatted"], [false, "As stored"]], isFormatted, choose));
    if (!key.kind) return [tools, stringBody(key, isFormatted)];
    if (!this.#search) return [tools, this.#elements(key, elements, isFormatted), this.#pager.controls("Pages of elements", key.next, () => this.load())];
    const { failure, key: searched } = this.#search;
    return [tools, elements.length > 0 && this.#elements(searched, elements, isFormatted), failure && problem(failure)];
  }

  #elements(key, elements, isFormatted) {
    const { kind } = key;
    const rows = elements.map((element) => {
      const named = (verb) => [verb, unseen(` ${brief(element[0], 40)}`)];
      const isEditable = kind.edit && bytesOf(element[kind.editable]).length <= shownBytesMax;
      return [
        ...element.map((word) => (isFormatted && isJSONCell(word) ? indented(word) : cell(word))),
        [
          isEditable && button(named("Edit"), () => this.#editElement(key, element), "quiet"),
          button(named("Remove"), () => this.#remove(key, element), "quiet.risky"),
        ],
      ];
    });
    const headings = [...kind.columns.map((text) => [text, "data"]), [unseen("Actions"), "number"]];
    return table("Elements", headings, rows);
  }

  #editString(key) {
    const field = wordField("Value", key.start, { isLong: true });
    this.#change(key, { title: "Edit the value", content: field.element }, () => field.isEdited() && [["SET", key.name, field.read(), "KEEPTTL"]]);
  }

  #editElement(key, element) {
    const { columns, editable, edit } = key.kind;
    const fields = columns.map((label, index) =>
      wordField(label, element[index], { isFixed: index !== editable, isLong: index === editable && label !== "Score" }));
    const form = { title: `Edit the ${key.kind.unit[0]}`, content: fields.map((field) => field.element) };
    const ask = async (command) => (await runChecked(key.database, [command])).replies[0];
    this.#change(key, form, () => fields[editable].isEdited() && edit(key.name, element, fields[editable].read(), ask));
  }

  #add(key) {
    const fields = key.kind.fields.map((label) => wordField(label));
    const form = { title: `Add to the ${key.kind.label}`, action: "Add", content: fields.map((field) => field.element) };
    this.#change(key, form, () => key.kind.add(key.name, fields.map((field) => field.read())));
  }

  #remove(key, element) {
    const form = { title: `Remove this ${key.kind.unit[0]}?`, action: "Remove", isDestructive: true, content: h("p.mono", brief(element[0])) };
    this.#change(key, form, () => key.kind.remove(key.name, element));
  }

  #delete(key) {
    const content = [h("p.mono", brief(key.name)), h("p.muted", "This cannot be undone.")];
    this.#change(key, { title: "Delete this key?", action: "Delete", isDestructive: true, content }, () => [["DEL", key.name]]);
  }

  /** Opens a form. `commands` returns false if the user has edited nothing, and the key is then not written. */
  #change(key, form, commands) {
    let expected = key;
    const submit = async () => {
      const changes = await commands();
      if (!changes) return announce("Nothing was changed.");
      const isDone = await changeIfUnchanged(expected, changes);
      await this.#reload();
      if (isDone) {
        announce("The change was saved.");
        return void this.onChange();
      }
      // Only a string can be shown in the form, so only a string can be overwritten from it.
      const current = this.#key;
      if (key.type !== "string" || current.type !== "string") return { notice: conflict("Cancel, review the key, and try again.") };
      expected = current;
      return { notice: conflict("Its value is now:", stringBody(current)), action: `${form.action ?? "Save"} anyway` };
    };
    openForm({ ...form, submit });
  }

  async #download(key) {
    try {
      const pieces = [];
      for (let offset = 0; offset < key.length; offset += downloadPieceBytes) {
        const range = ["GETRANGE", key.name, `${offset}`, `${offset + downloadPieceBytes - 1}`];
        const { replies } = await runChecked(key.database, [["MULTI"], range, ["EXEC"]], [{ key: key.name, version: key.version }]);
        if (!replies[2]) throw new Error("The key changed before it was downloaded. Reload it, and try again.");
        pieces.push(bytesOf(replies[2][0]));
      }
      saveFile(key.name, pieces);
    } catch (error) {
      this.#content.append(problem(error));
    }
  }
}

const conflict = (advice, detail) =>
  h("div.notice.warn", { role: "alert" }, h("p", h("b", "Someone else has changed this key, so nothing was saved. "), advice), detail);

function progress(search, { length, kind }) {
  const { matches, examinedCount, isRunning, isFinished } = search;
  const extent = `${isFinished ? "" : `${whole(Math.min(examinedCount, length))} of `}${count(length, ...kind.unit)}`;
  return [
    h("span.muted", { id: "matches" }, `${count(matches.length, "match", "matches")} in ${extent}`),
    !isFinished && [bar(examinedCount / length), button(isRunning ? "Stop" : "Continue", () => (isRunning ? search.stop() : search.run()))],
  ];
}

const isJSONCell = (word) => word.length <= indentedCellLengthMax && isJSON(word);

function cell(word) {
  if (!isPlain(word)) return brief(word, cellLengthMax);
  return word.length > cellLengthMax ? `${word.slice(0, cellLengthMax)}…` : word;
}

export function saveFile(name, pieces) {
  const href = URL.createObjectURL(new Blob(pieces, { type: "application/octet-stream" }));
  h("a", { href, download: `${brief(name, 60).replace(/[^\w-]+/g, "_")}.bin` }).click();
  URL.revokeObjectURL(href);
}

export function stringBody({ start, length }, isFormatted) {
  if (length === 0) return h("p.empty", "The value is empty.");
  const bytes = bytesOf(start);
  const text = textOf(bytes, bytes.length < length);
  const isText = isFormatted || (text !== null && isPlain(text.replaceAll("\r\n", "\n")));
  const shownBytes = isText ? bytes.length : Math.min(bytes.length, dumpedBytesMax);
  return [
    h(isText ? "pre.value" : "pre.value.dump", { tabindex: 0, role: "group", "aria-label": "Stored value" },
      isFormatted ? highlighted(start) : isText ? text : hexDump(bytes.subarray(0, shownBytes))),
    shownBytes < length && h("p.muted", `This is the first ${size(shownBytes)} of ${size(length)}. Download the value to see all of it.`),
  ];
}
