// The live view of changes. It reads at most one short page a second, so a busy cluster costs no more than a quiet one.

import { pause, request } from "./api.js";
import { button, card, h, patch, table } from "./dom.js";
import { clock } from "./format.js";
import { typeLabel } from "./types.js";
import { brief, bytesOf, percentEncoded, wordIn } from "./words.js";

const shownMax = 30;
const pageEvents = 100;
const intervalMilliseconds = 1000;
const retryMilliseconds = 3000;

export class ChangesView {
  element = h("div", { id: "changes" });
  #events = [];
  #failure = null;
  #hasSkipped = false;
  #isLive = false;
  #following = null;

  /** `onEvents` gets each page of events, or null if events were missed; `linkTo` gives the address of a key. */
  constructor(database, prefix, linkTo, onEvents) {
    Object.assign(this, { database, prefix, linkTo, onEvents });
    this.#toggle();
  }

  stop() {
    this.#following?.abort();
    this.#following = null;
  }

  #toggle() {
    if (this.#following) this.stop();
    else this.#follow((this.#following = new AbortController()).signal);
    this.#draw();
  }

  async #follow(signal) {
    const selection = `database=${this.database}&prefix=${percentEncoded(bytesOf(this.prefix))}&keys_only&limit=${pageEvents}`;
    let position = null;
    this.#isLive = false;
    while (!signal.aborted) {
      try {
        const start = position ? `from=${encodeURIComponent(position)}&wait=20s` : "from=now";
        const page = await request(`v1/changes/page?${selection}&${start}`, { signal });
        const events = page.events.map((event) => ({ ...event, name: wordIn(event, "key") }));
        this.#events = [...events.sort((a, b) => a.time - b.time).reverse(), ...this.#events].slice(0, shownMax);
        // Keys may have changed before a new start.
        if (!position || events.length) this.onEvents(position ? events : null);
        this.#hasSkipped ||= page.hasMore && events.length > 0;
        position = page.hasMore && events.length ? null : page.position;
        [this.#failure, this.#isLive] = [null, true];
      } catch (error) {
        if (signal.aborted) return;
        this.#failure = error;
        if (error.code === "compacted" || error.code === "bad_position" || error.code === "changes_off") position = null;
      }
      this.#draw();
      await pause(this.#failure ? retryMilliseconds : intervalMilliseconds);
    }
  }

  #draw() {
    const state = !this.#following ? h("span.badge.idle", "Paused") : this.#isLive && !this.#failure && h("span.badge.good", "Live");
    const rows = this.#events.map((event) => [
      clock(event.time),
      event.kind,
      event.kind === "flush" ? "all keys of a shard" : h("a", { href: this.linkTo(event.name) }, brief(event.name)),
      event.type ? typeLabel(event.type) : "gone",
    ]);
    patch(this.element, card("Changes", [h("span", state), button(this.#following ? "Pause" : "Resume", () => this.#toggle())],
      this.#failure ? this.#explanation()
        : !rows.length && h("p.empty", "Changes to these keys appear here as they happen."),
      rows.length > 0 && table("Changes, newest first", ["Time", "Change", ["Key", "data.wide"], "Type"], rows),
      this.#hasSkipped && h("p.muted", "Some changes came too fast to be shown. Use a longer prefix, or ", h("code", "kvctl watch"), " to get them all.")));
  }

  #explanation() {
    if (this.#failure.code !== "changes_off") return h("p.notice.warn", `${this.#failure.message} The page keeps trying.`);
    return h("p.empty", "The change stream is off. An administrator can turn it on with ", h("code", "kvctl changes keep"), ".");
  }
}
