// The first page: whether all is well, how busy the cluster is, and what it consists of.

import { backupsCard, backupsFeed } from "./backups.js";
import { card, factRow, h, patch, table, withCode } from "./dom.js";
import { eventsCard, eventsFeed } from "./events.js";
import { clock, duration, latency, moment, named, sentence, size } from "./format.js";
import { groupsCard } from "./groups.js";
import { History } from "./history.js";
import { hotCard, hotFeed } from "./hot.js";
import { badge, bar, nodesSection } from "./nodes.js";
import { placementCard, placementFeed } from "./placement.js";
import { trafficSection } from "./traffic.js";

const listedMax = 8;
const symbols = { good: "M7 12.5l3.5 3.5 6.5-7.5", warn: "M12 6.5v7M12 17.5h0", bad: "M8 8l8 8M16 8l-8 8" };

export function overviewPage() {
  const element = h("div.stack");
  const stop = new AbortController();
  const redraw = () => last && update(...last);
  const view = { change: (choices) => (Object.assign(view, choices), redraw()) };
  const [history, events, backups] = [new History(stop.signal, redraw), eventsFeed(stop.signal, redraw), backupsFeed(stop.signal, redraw)];
  let last, hot, placement;

  function update(monitor, judged) {
    last = [monitor, judged];
    const { cluster, failure, now } = monitor;
    if (cluster.administrator) hot ??= hotFeed(stop.signal, redraw);
    if (cluster.administrator) placement ??= placementFeed(stop.signal, redraw);
    patch(element,
      verdict(judged, failure && otherConsoles(judged.nodes)),
      h(failure ? "div.stack.stale" : "div.stack",
        trafficSection(monitor, history.points, view),
        h("div.trio", eventsCard(events, now), hotCard(hot), backupsCard(backups, now)),
        cluster.standby && standbyCard(cluster.standby, now),
        nodesSection(judged, monitor, view),
        groupsCard(judged.groups, cluster.layout.owners, view),
        placementCard(placement),
        transfers(cluster),
        slowRequests(cluster)));
  }

  return { element, update, leave: () => stop.abort() };
}

function verdict({ verdict: { level, title, text }, problems }, links) {
  return h(`section.verdict.${level}`, { id: "verdict" },
    h("div.headline",
      h("svg.symbol", { viewBox: "0 0 24 24", "aria-hidden": "true" }, h("path", { d: symbols[level] })),
      h("div", h("h1", title), h("p", text), links)),
    !links && problems.length > 0 && h("ul.problems", { "aria-label": "Problems and their remedies" },
      problems.map((problem) => h("li", h("b", problem.title === title ? "What to do" : problem.title), h("p", withCode(problem.text))))));
}

function otherConsoles(nodes) {
  const others = nodes.filter((node) => node.contact === "up" && node.http).slice(0, listedMax);
  return h("p.links", others.map((node) => h("a", { href: `${location.protocol}//${node.http}/` }, `Open the console of node ${node.id}`)));
}

function standbyCard({ nodes, recoveryPointMs, clockNode, lagMs, lagReason, consistent, inconsistencyReason }, now) {
  const [level, state] = !consistent ? ["warn", "Not consistent"] : lagReason ? ["warn", "Behind"] : ["good", "Consistent"];
  const reasons = new Set([lagReason, inconsistencyReason].filter(Boolean));
  return h("div", { id: "standby" }, card("Standby", badge({ level, state }),
    h("p.lead", recoveryPointMs ? `Has every write up to ${lagMs < 10_000 ? latency(lagMs * 1000) : duration(lagMs)} ago` : "No recovery point yet"),
    h("dl.rows.labelled",
      factRow("Nodes", nodes.join(", ")),
      recoveryPointMs && factRow("Recovery point", `${moment(recoveryPointMs, now)}, by the clock of node ${clockNode}`)),
    [...reasons].map((text) => h("div.notice.warn", h("p", sentence(text))))));
}

function transfers({ nodes, layout }) {
  const snapshots = nodes.flatMap((node) => (node.pulse?.snapshots ?? []).map((one) => ({ ...one, from: node.id })));
  const copies = snapshots.map(({ group, from, node, arrivedBytes, totalBytes, bytesPerSecond, problem }) => [
    h("p", `Copying group ${group} from node ${from} to node ${node}`),
    bar(arrivedBytes / (totalBytes || 1)),
    h("p.muted", problem ? sentence(problem) : `${size(arrivedBytes)} of ${size(totalBytes)}, at ${size(bytesPerSecond)}/s`),
  ]);
  const replicas = layout.groups.filter((group) => group.arriving.length + group.leaving.length).map((group) => {
    const parts = [["arriving at", group.arriving], ["leaving", group.leaving]].filter(([, ids]) => ids.length);
    return h("p", `Group ${group.id} is ${parts.map(([verb, ids]) => `${verb} ${named("node", ids)}`).join(" and ")}`);
  });
  const moves = layout.moves.map((move) => h("p", `Shard ${move.shard} is moving from group ${move.from} to group ${move.to}`));
  const all = [...copies, ...replicas, ...moves];
  return card("Transfers", all.length > listedMax && `${listedMax} of ${all.length}`,
    all.length ? h("ul.lines", all.slice(0, listedMax).map((one) => h("li", one))) : h("p.empty", "No data is being moved."));
}

function slowRequests({ nodes, administrator }) {
  const all = nodes.flatMap((node) => (node.pulse?.slowRequests ?? []).map((one) => ({ ...one, node: node.id })));
  const rows = all.sort((a, b) => b.finishedAtMs - a.finishedAtMs).slice(0, listedMax).map((one) => [
    clock(one.finishedAtMs), one.node, `${one.operation} ${one.key}`, one.user ?? "", latency(one.totalUs), one.stage,
  ]);
  const headings = ["Time", "Node", ["Request", "data.wide"], "User", ["Took", "number"], "Mostly in"];
  const absence = administrator ? "No request has been slow." : "Only administrators see slow requests, because they name keys.";
  return card("Slow requests", rows.length > 0 && "newest first",
    rows.length ? table("Slow requests", headings, rows) : h("p.empty", absence));
}
