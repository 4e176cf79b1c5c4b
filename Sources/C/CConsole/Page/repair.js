// Says when the replicas of missing nodes will be rebuilt, or why they cannot be.

import { clock, duration, named, sentence } from "./format.js";

/** The outlook as a problem for the verdict; null if no missing node holds data. */
export function repairOutlook(repair, nodes, groups, now) {
  const missing = new Set(nodes.filter((node) => node.contact !== "up" && node.change !== "awaited").map((node) => node.id));
  const damaged = groups.filter((group) => group.id !== "0" && group.voters.some((id) => missing.has(id)));
  if (!damaged.length) return null;
  const [title, text] = outlook(repair, damaged, missing, groups, now);
  return { level: "warn", title, text };
}

const impossible = "No repair is possible";
const names = (groups) => named("group", groups.map((group) => group.id));

function outlook(repair, damaged, missing, groups, now) {
  const stopped = groups.filter((group) => group.spare < 0);
  const repairable = damaged.filter((group) => group.spare >= 0);
  if (!repairable.length || stopped.some((group) => group.id === "0")) {
    return [impossible, `A repair needs a majority of ${names(stopped)}. If the nodes are lost for good, see 'kvctl group recover --help'.`];
  }
  if (!repair) return ["The repair is not planned yet", "The leader of group 0 has not reported its plans. See 'kvctl placement status'."];
  if (!repair.enabled) return ["No repair will start", "Placement is off, so every node already holds all the data. See 'kvctl placement on --help'."];
  const copied = repairable.filter((group) => group.arriving.length);
  if (copied.length) {
    const targets = named("node", [...new Set(copied.flatMap((group) => group.arriving))]);
    return ["The repair is under way", [`the cluster is copying ${names(copied)} to ${targets}`, ...repair.obstacles].map(sentence).join(" ")];
  }
  if (repair.paused) return ["No repair will start", "Placement is paused. To allow the repair, run 'kvctl placement resume'."];
  const placeable = repairable.filter((group) => repair.holders.some((id) => !missing.has(id) && !group.voters.includes(id)));
  if (!placeable.length) {
    return [impossible, `There is no spare node for ${names(repairable)}. Bring the missing nodes back, or add one with 'kvctl member add'.`];
  }
  const times = repair.due.filter(({ node }) => placeable.some((group) => group.voters.includes(node))).map(({ atMs }) => atMs);
  const effect = `the cluster rebuilds the lost replicas of ${names(placeable)} on other nodes`;
  if (!times.length) return ["The repair is being planned", `After the time in placement.repair_after, ${effect}.`];
  const due = Math.min(...times);
  if (due > now) {
    return [`The repair starts in ${duration(due - now)}`, `If nothing changes by ${clock(due)}, ${effect}. The setting placement.repair_after sets this delay.`];
  }
  if (repair.obstacles.length) return [impossible, repair.obstacles.map(sentence).join(" ")];
  return ["The repair is due", `As soon as other moves allow it, ${effect}. See 'kvctl placement status'.`];
}
