// The card with the busiest keys, as the nodes estimate them from samples.

import { card, h } from "./dom.js";
import { absence, Feed } from "./feed.js";
import { named, percent, rate } from "./format.js";
import { bar } from "./nodes.js";
import { brief, bytesOf, escaped, wordIn } from "./words.js";

const shownMax = 5;
const windowSeconds = 10;
const intervalMilliseconds = 3000;
const secrecy = "Only administrators see hot keys.";

export const hotFeed = (signal, onChange) =>
  new Feed(() => `admin/v1/hot?top=${shownMax}&window=${windowSeconds}`, intervalMilliseconds, signal, onChange);

/** `feed` is missing if the user is not an administrator. */
export function hotCard(feed) {
  const { keys, missingNodes } = (!feed?.failure && feed?.data) || {};
  return h("div", { id: "hot" }, card("Hot keys", keys && `last ${windowSeconds} seconds`,
    !keys ? h("p.empty", feed ? absence(feed, secrecy) : secrecy)
      : keys.length ? h("ul.hot", keys.map(row)) : h("p.empty", "No key stands out."),
    missingNodes?.length > 0 && h("p.muted", `Without the clients of ${named("node", missingNodes.map(({ node }) => node))}.`)));
}

function row(entry) {
  const { database, keyLength, load } = entry;
  const name = wordIn(entry, "key");
  // A long key is reported only in part, so its link lists the keys that start with that part.
  const isCut = bytesOf(name).length < keyLength;
  const href = `#/keys?${new URLSearchParams({ db: database, [isCut ? "prefix" : "key"]: escaped(name) })}`;
  const detail = `Database ${database}: ${rate(load.readsPerSecond)} reads and ${rate(load.writesPerSecond)} writes per second`;
  return h("li", { title: detail },
    h("a.mono", { href }, brief(name) || "(the empty key)"), h("span", `${rate(load.perSecond)}/s`),
    bar(load.share), h("span.muted", percent(load.share)));
}
