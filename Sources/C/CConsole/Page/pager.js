import { button, h } from "./dom.js";

/** Remembers the cursor of each page that was passed, so that a reader can go back. */
export class Pager {
  #cursors = [undefined];

  /** The cursor of the current page; undefined for the first. */
  get cursor() {
    return this.#cursors.at(-1);
  }

  /** The buttons for a page whose successor has the cursor `next`; nothing if there is only one page. */
  controls(label, next, reload) {
    const number = this.#cursors.length;
    if (number === 1 && next === undefined) return null;
    // A disabled button would lose the focus.
    const step = (text, isPossible, move) =>
      button(text, () => isPossible && number === this.#cursors.length && (move(), reload()), "plain", { "aria-disabled": String(!isPossible) });
    return h("nav.pager", { "aria-label": label },
      step("Previous", number > 1, () => this.#cursors.pop()),
      h("span.muted", `Page ${number}`),
      step("Next", next !== undefined, () => this.#cursors.push(next)));
  }
}
