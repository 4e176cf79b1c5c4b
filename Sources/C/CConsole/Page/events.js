// Recent events: a card on the overview, and a page with all of them.

import { card, choices, h, patch, withCode } from "./dom.js";
import { absence, Feed } from "./feed.js";
import { count, moment } from "./format.js";

const intervalMilliseconds = 2000;
const cardRowsMax = 6;
/** More than the nodes keep of one kind, so that a storm does not hide the other kinds. */
const cardEventsMax = 150;
const kinds = {
  election: ["Elections", "election"], move: ["Moves", "move"], member: ["Members", "change of members", "changes of members"],
  node: ["Nodes", "event of nodes", "events of nodes"], alarm: ["Alarms", "alarm"], admin: ["Administration", "change"],
};

export const eventsFeed = (signal, onChange) => new Feed(() => `v1/events?limit=${cardEventsMax}`, intervalMilliseconds, signal, onChange);

export function eventsCard(feed, now) {
  const runs = [];
  for (const event of feed.data?.events ?? []) {
    if (runs.at(-1)?.[0].kind === event.kind) runs.at(-1).push(event);
    else runs.push([event]);
  }
  // A long run of one kind shows its two newest events.
  const rows = runs.flatMap((run) => (run.length <= 3 ? run.map((event) => row(event, now)) : [row(run[0], now), row(run[1], now, run.length - 2)]));
  return h("div", { id: "events" }, card("Recent events", h("a", { href: "#/events" }, "All events"),
    feed.data ? h("ul.events.brief", rows.slice(0, cardRowsMax)) : h("p.empty", absence(feed))));
}

function row({ atMs, kind, problem, text }, now, earlierCount) {
  const more = earlierCount && h("a.muted", { href: `#/events?kind=${kind}` }, `${count(earlierCount, ...(kinds[kind] ?? ["", "event"]).slice(1))} before that`);
  return h(`li.${problem ? "warn" : kind === "admin" ? "first" : "idle"}`,
    h("time", { datetime: new Date(atMs).toISOString() }, moment(atMs, now)),
    h("div", h("p", withCode(text)), more || null));
}

export function eventsPage() {
  const element = h("div.stack");
  const stop = new AbortController();
  let kind, monitor;
  const feed = new Feed(() => "v1/events", intervalMilliseconds, stop.signal, draw);

  function draw() {
    if (!monitor) return;
    const { administrator } = monitor.cluster;
    const offered = Object.entries(kinds).filter(([name]) => administrator || name !== "admin").map(([name, [label]]) => [name, label]);
    const events = (feed.data?.events ?? []).filter((event) => !kind || event.kind === kind);
    patch(element,
      h("div.section-head", h("h1", "Events"),
        choices("Kind of event", [["", "All"], ...offered], kind, (chosen) => location.replace(chosen ? `#/events?kind=${chosen}` : "#/events"))),
      h("section.card", events.length ? h("ul.events", events.map((event) => row(event, monitor.now)))
        : h("p.empty", feed.data ? "There are no such events." : absence(feed))),
      h("p.muted", "The nodes keep the newest 100 events of each kind in memory.", !administrator && " Only administrators see administrators' changes."));
  }

  function show(query) {
    kind = query.get("kind") ?? "";
    draw();
  }

  return { element, show, update: (current) => monitor ?? ((monitor = current), draw()), leave: () => stop.abort() };
}
