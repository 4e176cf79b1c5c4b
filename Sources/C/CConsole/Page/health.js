// Judges an overview: the state of each node and group, the problems, and one verdict. Levels are good, warn and bad.

import { clock, count, named, sentence } from "./format.js";
import { repairOutlook } from "./repair.js";

export function judge({ cluster, failure, now }) {
  const nodes = cluster.nodes.map((node) => {
    const seen = failure && node.id === cluster.node ? { ...node, contact: "silent", pulse: null, rates: null, leads: [] } : node;
    return { ...seen, ...stateOf(seen), ...(failure && seen.contact === "up" && { state: "Was up" }) };
  });
  const groups = judgeGroups(cluster.layout, nodes);
  const zones = lostZones(nodes);
  const problems = [...missingNodes(nodes, zones, remedyForLoss(cluster.repair, nodes, groups)), repairOutlook(cluster.repair, nodes, groups, now) ?? [], ...alarms(nodes)].flat();
  const verdict = failure ? lostContact(cluster, failure, now) : verdictOf(cluster, nodes, groups, zones, problems);
  return { nodes, groups, lostZones: zones, problems, verdict };
}

/** The zones in which no node is up. */
function lostZones(nodes) {
  const members = nodes.filter((node) => node.zone && node.change !== "awaited");
  return [...new Set(members.map((node) => node.zone))].sort()
    .filter((zone) => members.every((node) => node.zone !== zone || node.contact !== "up"));
}

const areDown = (zones) => `${named("Zone", zones)} ${zones.length === 1 ? "is" : "are"} down`;

function stateOf({ contact, change, pulse }) {
  if (change === "awaited") return { level: "warn", state: "Awaited" };
  if (contact !== "up") return { level: "bad", state: contact === "down" ? "Down" : "Not answering" };
  if (pulse && !pulse.ready) return { level: "warn", state: "Not ready" };
  if (pulse?.alarms.length) return { level: "warn", state: "Alarm" };
  return { level: "good", state: { leaving: "Leaving", draining: "Draining" }[change] ?? "Up" };
}

function judgeGroups(layout, nodes) {
  const up = new Set(nodes.filter((node) => node.contact === "up").map((node) => node.id));
  const leaders = new Map(nodes.flatMap((node) => (up.has(node.id) ? node.leads.map((id) => [id, node.id]) : [])));
  const shards = new Map(layout.groups.map((group) => [group.id, []]));
  layout.owners.forEach((id, shard) => shards.get(id)?.push(shard));
  return layout.groups.map((group) => {
    const working = group.voters.filter((id) => up.has(id)).length;
    const spare = working - (Math.floor(group.voters.length / 2) + 1);
    const leader = leaders.get(group.id);
    const [level, state] =
      spare < 0 ? ["bad", "No majority"]
      : !leader ? ["warn", "Electing"]
      : working < group.voters.length ? ["warn", `${working} of ${group.voters.length} up`]
      : ["good", "Healthy"];
    const missing = group.nodes.filter((id) => !up.has(id));
    return { ...group, shards: shards.get(group.id), leader, missing, spare, level, state };
  });
}

/** What to do about a host that will not return, as in docs/operations/placement.md#a-host-dies. */
function remedyForLoss(repair, nodes, groups) {
  if (groups.some((group) => group.spare < 0)) return "see 'Lost quorum' in the runbook";
  const up = new Set(nodes.filter((node) => node.contact === "up").map((node) => node.id));
  const holders = (repair?.holders ?? [...up]).filter((id) => up.has(id));
  const hasSpare = groups.every((group) => group.id === "0" || holders.length >= group.voters.length);
  return hasSpare ? "run 'kvctl member remove'" : "start a new host and run 'kvctl member replace'";
}

function missingNodes(nodes, zones, remedy) {
  // If each lost zone has only one node, the node is the better headline.
  const zoned = nodes.filter((node) => zones.includes(node.zone) && node.level === "bad");
  const outage = zoned.length > zones.length ? zoned : [];
  const advice = `No node there answers: ${named("node", outage.map((node) => node.id))}. Check the zone's power and network.`;
  const remedies = {
    Down: `Start the node again, or check the network to it. If its host is gone for good, ${remedy}.`,
    "Not answering": "The node is connected, but did not answer in time. Check whether its host is overloaded, frozen or cut off.",
    Awaited: "The node was added to the cluster, but has not called yet. Start it with 'kvnode --join'.",
  };
  const single = Object.entries(remedies).flatMap(([state, text]) => {
    const found = nodes.filter((node) => node.state === state && !outage.includes(node));
    if (!found.length) return [];
    const title = `${named("Node", found.map((node) => node.id))} ${found.length === 1 ? "is" : "are"} ${state.toLowerCase()}`;
    return { level: found[0].level, title, text, isOfNodes: true };
  });
  return outage.length ? [{ level: "bad", title: areDown(zones), text: advice, isOfNodes: true }, ...single] : single;
}

/** One problem for each kind of alarm, with the text of the first node that raises it. */
function alarms(nodes) {
  const raised = new Map();
  for (const node of nodes) {
    for (const { name, text } of node.pulse?.alarms ?? []) {
      if (!raised.has(name)) raised.set(name, { ids: new Set(), texts: [] });
      const { ids, texts } = raised.get(name);
      if (ids.add(node.id).size === 1) texts.push(sentence(text));
    }
  }
  return [...raised].map(([name, { ids, texts }]) => ({
    level: "warn",
    title: `Alarm ${name} on ${named("node", [...ids])}`,
    text: (ids.size > 1 ? `Node ${[...ids][0]} says: ` : "") + texts[0] + (texts.length > 1 ? " More alarms of this kind are raised; see 'kvctl status'." : ""),
  }));
}

function lostContact(cluster, failure, answeredAt) {
  const detail = failure.status ? failure.message : "It serves this page, so the state of the other nodes is unknown.";
  return {
    level: "bad",
    title: `Node ${cluster.node} is not answering`,
    text: `${detail} The figures below are from ${clock(answeredAt)}. The page keeps trying.`,
  };
}

function verdictOf(cluster, nodes, groups, zones, problems) {
  const shardsOf = (chosen) => chosen.reduce((sum, group) => sum + group.shards.length, 0);
  const share = (number) => `${number === cluster.layout.owners.length ? "all" : `${number} of`} ${count(cluster.layout.owners.length, "shard")}`;
  const upCount = nodes.filter((node) => node.contact === "up").length;
  const running = nodes.length === 1 ? "The only node is up." : upCount === nodes.length ? `All ${upCount} nodes are up.`
    : `${upCount} of ${nodes.length} nodes ${upCount === 1 ? "is" : "are"} up.`;
  const lost = groups.filter((group) => group.spare < 0);
  const isZoneHeadline = !lost.length && problems[0]?.title === areDown(zones);
  const up = zones.length && !isZoneHeadline ? `${areDown(zones)}. ${running}` : running;
  if (lost.length) {
    const what = shardsOf(lost) ? share(shardsOf(lost)) : named("group", lost.map((group) => group.id));
    const effect = shardsOf(lost) ? "The keys of those shards cannot be read or written" : "The cluster cannot be reconfigured";
    const text = `${up} ${effect} until more nodes are back. This is the view from node ${cluster.node}.`;
    return { level: "bad", title: `No majority for ${what}`, text };
  }
  if (!groups.length) return { level: "warn", title: "The cluster is forming", text: up };
  const electing = shardsOf(groups.filter((group) => !group.leader));
  // A node that is catching up cannot stand in for another yet.
  const unready = new Set(nodes.filter((node) => node.pulse?.ready === false).map((node) => node.id));
  const spare = Math.min(...groups.map((group) => group.spare - group.voters.filter((id) => unready.has(id)).length));
  const margin = spare > 0 ? `The cluster keeps serving if any ${spare === 1 ? "one node fails" : `${spare} nodes fail`}.`
    : nodes.length === 1 ? "Add two more nodes to survive a failure." : "One more failure can interrupt the service.";
  if (electing) {
    const text = `${up} Requests for ${share(electing)} wait for a new leader.`;
    return { level: "warn", title: problems[0]?.isOfNodes ? problems[0].title : "Electing a leader", text };
  }
  if (!problems.length && nodes.every((node) => node.level === "good")) {
    return { level: "good", title: "All is well", text: `${up} ${margin}` };
  }
  const title = problems[0]?.isOfNodes ? problems[0].title
    : problems.length ? `${count(problems.length, "alarm needs", "alarms need")} attention` : "A node is not ready";
  return { level: "warn", title, text: `${up} Every shard has a leader. ${margin}` };
}
