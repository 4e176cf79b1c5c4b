// Searches a collection page by page, so that the search can show its progress and be stopped.

import { runChecked } from "./api.js";
import { escaped } from "./words.js";

const matchesPerRun = 100;
/** If a page of elements is too large for one answer, the next size is tried. */
const pageSizes = [1000, 50, 5, 1];

/** Reads the page at a cursor, with at most `sizeMax` elements; `length` is the size of the whole collection. */
export async function readElements({ database, name, kind }, cursor, sizeMax) {
  for (const size of pageSizes.filter((size) => size <= sizeMax)) {
    try {
      const [length, page] = (await runChecked(database, [[kind.length, name], kind.page(name, size, cursor)])).replies;
      return { length: Number(length.number), ...kind.read(page, size, cursor) };
    } catch (error) {
      if (error.status !== 413 || size === 1) throw error;
    }
  }
}

export class Search {
  examinedCount = 0;
  isRunning = false;
  isFinished = false;
  failure = null;
  /** By their first column, because a scan may return an element twice. */
  #matches = new Map();
  #cursor;
  #runCount = 0;

  /** `key` keeps the version from before the search, so editing a match fails if the key has changed since. */
  constructor(key, text, onChange) {
    Object.assign(this, { key, text, onChange });
  }

  get matches() {
    return [...this.#matches.values()];
  }

  /** Starts or resumes the search. It pauses after each hundred matches. */
  async run() {
    const [number, enough] = [++this.#runCount, this.#matches.size + matchesPerRun];
    const sought = this.text.toLowerCase();
    const isMatch = (word) => (typeof word === "string" ? word : escaped(word)).toLowerCase().includes(sought);
    const kind = { ...this.key.kind, ...this.key.kind.searching };
    [this.isRunning, this.failure] = [true, null];
    while (this.isRunning) {
      this.onChange();
      const page = await readElements({ ...this.key, kind }, this.#cursor, Infinity).catch((failure) => ({ failure }));
      if (number !== this.#runCount) return;
      this.failure = page.failure;
      if (page.failure) break;
      for (const element of page.elements) {
        if (element.slice(kind.firstSearched).some(isMatch)) this.#matches.set(escaped(element[0]), element);
      }
      this.examinedCount += page.elements.length;
      [this.#cursor, this.isFinished] = [page.next, page.next === undefined];
      this.isRunning = !this.isFinished && this.#matches.size < enough;
    }
    this.stop();
  }

  stop() {
    this.#runCount++;
    this.isRunning = false;
    this.onChange();
  }
}
