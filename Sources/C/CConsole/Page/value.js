// Shows one key, and changes it only if it still has the version that was shown.

import { changeIfUnchanged, runChecked } from "./api.js";
import { announce, button, h, patch, problem, table, unseen } from "./dom.js";
import { count, duration, size } from "./format.js";
import { openForm, wordField } from "./forms.js";
import { Pager } from "./pager.js";
import { collections, typeLabel } from "./types.js";
import { brief, bytesOf, hexDump, isPlain, textOf } from "./words.js";

/** A longer string or element is shown only in part, and cannot be edited here. */
const shownBytesMax = 128 * 1024;
const dumpedBytesMax = 4096;
const downloadPieceBytes = 1024 * 1024;
const cellLengthMax = 400;
/** If a page of elements is too large for one answer, the next size is tried. */
const pageSizes = [50, 5, 1];

export class ValueView {
  element = h("div");
  #pager = new Pager();
  #key = null;
  #loadCount = 0;

  /** `onChange` is called after this view has changed the key. */
  constructor(database, name, onChange) {
    Object.assign(this, { database, name, onChange });
  }

  async load() {
    const number = ++this.#loadCount;
    try {
      const key = await this.#read();
      if (number !== this.#loadCount) return;
      this.#key = key;
      patch(this.element, this.#heading(key), this.#body(key));
    } catch (error) {
      if (number === this.#loadCount) patch(this.element, this.#heading({}), problem(error));
    }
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
    const [kind, cursor] = [collections[key.type], this.#pager.cursor];
    for (const pageSize of pageSizes) {
      try {
        const [length, page] = (await runChecked(database, [[kind.length, name], kind.page(name, pageSize, cursor)])).replies;
        return { ...key, kind, length: Number(length.number), ...kind.read(page, pageSize, cursor) };
      } catch (error) {
        if (error.status !== 413 || pageSize === 1) throw error;
      }
    }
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
        exists && h("p.muted", h("span.type", typeLabel(key.type)), " ", facts.join(" · "))),
      h("div.actions",
        button("Reload", () => this.load()),
        exists && [
          key.kind ? button("Add", () => this.#add(key)) : button("Download", () => this.#download(key)),
          !key.kind && key.length <= shownBytesMax && button("Edit", () => this.#editString(key)),
          button("Delete", () => this.#delete(key), "plain.risky"),
        ]));
  }

  #body(key) {
    if (key.type === "none") return h("p.empty", "This key does not exist. It may have been deleted, or have expired.");
    return key.kind ? this.#elements(key) : stringBody(key);
  }

  #elements(key) {
    const { kind } = key;
    const rows = key.elements.map((element) => {
      const named = (verb) => [verb, unseen(` ${brief(element[0], 40)}`)];
      const isEditable = kind.edit && bytesOf(element[kind.editable]).length <= shownBytesMax;
      return [
        ...element.map(cell),
        [
          isEditable && button(named("Edit"), () => this.#editElement(key, element), "quiet"),
          button(named("Remove"), () => this.#remove(key, element), "quiet.risky"),
        ],
      ];
    });
    const headings = [...kind.columns.map((text) => [text, "data"]), [unseen("Actions"), "number"]];
    return [table("Elements", headings, rows), this.#pager.controls("Pages of elements", key.next, () => this.load())];
  }

  #editString(key) {
    const field = wordField("Value", key.start, { isLong: true });
    this.#change(key, { title: "Edit the value", content: field.element }, () => [["SET", key.name, field.read(), "KEEPTTL"]]);
  }

  #editElement(key, element) {
    const { columns, editable, edit } = key.kind;
    const fields = columns.map((label, index) =>
      wordField(label, element[index], { isFixed: index !== editable, isLong: index === editable && label !== "Score" }));
    const form = { title: `Edit the ${key.kind.unit[0]}`, content: fields.map((field) => field.element) };
    const ask = async (command) => (await runChecked(key.database, [command])).replies[0];
    this.#change(key, form, () => edit(key.name, element, fields[editable].read(), ask));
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

  #change(key, form, commands) {
    let expected = key;
    const submit = async () => {
      const isDone = await changeIfUnchanged(expected, await commands());
      await this.load();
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
      const href = URL.createObjectURL(new Blob(pieces, { type: "application/octet-stream" }));
      h("a", { href, download: `${brief(key.name, 60).replace(/[^\w-]+/g, "_")}.bin` }).click();
      URL.revokeObjectURL(href);
    } catch (error) {
      this.element.append(problem(error));
    }
  }
}

const conflict = (advice, detail) =>
  h("div.notice.warn", { role: "alert" }, h("p", h("b", "Someone else has changed this key, so nothing was saved. "), advice), detail);

function cell(word) {
  if (!isPlain(word)) return brief(word, cellLengthMax);
  return word.length > cellLengthMax ? `${word.slice(0, cellLengthMax)}…` : word;
}

function stringBody({ start, length }) {
  if (length === 0) return h("p.empty", "The value is empty.");
  const bytes = bytesOf(start);
  const text = textOf(bytes, bytes.length < length);
  const isText = text !== null && isPlain(text.replaceAll("\r\n", "\n"));
  const shownBytes = isText ? bytes.length : Math.min(bytes.length, dumpedBytesMax);
  return [
    h(isText ? "pre.value" : "pre.value.dump", { tabindex: 0, role: "group", "aria-label": "Stored value" },
      isText ? text : hexDump(bytes.subarray(0, shownBytes))),
    shownBytes < length && h("p.muted", `This is the first ${size(shownBytes)} of ${size(length)}. Download the value to see all of it.`),
  ];
}
