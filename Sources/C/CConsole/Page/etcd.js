// Shows the keys of etcd keyspaces, which only etcd's clients can change.

import { request } from "./api.js";
import { button, choices, h, patch, problem } from "./dom.js";
import { size } from "./format.js";
import { isJSON } from "./json.js";
import { saveFile, shownBytesMax, stringBody } from "./value.js";
import { brief, bytesOf, percentEncoded, wordOf } from "./words.js";

/** The number in a choice such as "etcd:0"; undefined for a database. */
export const keyspaceIn = (choice) => /^etcd:(0|[1-9]\d{0,3})$/.exec(choice)?.[1];

/** Adds a keyspace to the menu of databases, unless it is there. */
export function offerKeyspace(select, number) {
  const value = `etcd:${number}`;
  if (![...select.options].some((option) => option.value === value)) select.append(h("option", { value }, `etcd ${number}`));
}

/** If the request fails, as on an older node, the menu keeps only the databases. */
export const offerKeyspaces = (select) =>
  request("v1/browse/keyspaces").then(({ keyspaces }) => keyspaces.forEach((number) => offerKeyspace(select, number)), () => {});

export class EtcdValueView {
  element = h("div");
  #isFormatted = true;
  #loadCount = 0;

  constructor(keyspace, name) {
    Object.assign(this, { keyspace, name });
  }

  async load() {
    const number = ++this.#loadCount;
    const key = await request(`v1/browse/value?keyspace=${this.keyspace}&key=${percentEncoded(bytesOf(this.name))}`)
      .then((answer) => ({ ...answer, bytes: bytesOf({ base64: answer.value }) }), (error) => ({ error }));
    if (number === this.#loadCount) this.#draw(key);
  }

  stop() {
    this.#loadCount++;
  }

  #draw(key) {
    const { bytes, error, version, createRevision, modRevision, lease } = key;
    const facts = bytes && [
      size(bytes.length), `version ${version}`, `created at revision ${createRevision}`, `changed at ${modRevision}`,
      lease ? `lease ${lease}` : "no lease", "read-only",
    ];
    patch(this.element,
      h("div.value-head",
        h("div", h("h2.mono", { tabindex: -1 }, brief(this.name, 1000)), facts && h("p.muted", facts.join(" · "))),
        h("div.actions", button("Reload", () => this.load()), bytes && button("Download", () => saveFile(this.name, [bytes])))),
      !error ? this.#body(key)
        : error.status === 404 ? h("p.empty", "This key does not exist. It may have been deleted, or its lease may have ended.")
        : problem(error));
  }

  #body(key) {
    const [start, length] = [wordOf(key.bytes.subarray(0, shownBytesMax)), key.bytes.length];
    const hasJSON = length <= shownBytesMax && isJSON(start);
    const choose = (choice) => ((this.#isFormatted = choice), this.#draw(key));
    return [
      hasJSON && h("div.progress", choices("Display", [[true, "Formatted"], [false, "As stored"]], this.#isFormatted, choose)),
      stringBody({ start, length }, hasJSON && this.#isFormatted),
    ];
  }
}
