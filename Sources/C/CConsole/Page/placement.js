// What the placement driver is doing and why, as in `kvctl placement status`.

import { card, h, withCode } from "./dom.js";
import { absence, Feed } from "./feed.js";
import { sentence } from "./format.js";

// Each question makes the driver collect a report from every node.
const intervalMilliseconds = 5000;
const listedMax = 8;
const balanceGoals = { bytes: "Data", leaders: "Leaders" };
const secrecy = "Only administrators see the plans of the placement driver.";

export const placementFeed = (signal, onChange) => new Feed(() => "admin/v1/placement", intervalMilliseconds, signal, onChange);

/** `feed` is missing if the user is not an administrator. */
export function placementCard(feed) {
  const status = !feed?.failure && feed?.data;
  return h("div", { id: "placement" }, card("Placement", status?.enabled && (status.paused ? "paused" : status.atRest && "at rest"),
    !status ? h("p.empty", feed ? absence(feed, secrecy) : secrecy)
      : !status.enabled ? h("p.empty", "Placement is off, so every node holds all the data.")
        : h("ul.lines", lines(status).map(([label, text]) => h("li", h("p", h("b", `${label}: `), withCode(sentence(text))))))));
}

function lines({ goals, steps, waiting }) {
  return [
    ...goals.filter(({ goal }) => goal in balanceGoals).map(({ goal, text }) => [balanceGoals[goal], text]),
    ...steps.slice(0, listedMax).map(({ text }) => ["Running", text]),
    ...waiting.toSorted((a, b) => b.blocked - a.blocked).slice(0, listedMax).map(({ blocked, text }) => [blocked ? "Blocked" : "Waiting", text]),
  ];
}
