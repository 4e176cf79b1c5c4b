// Shows where the shards live: a map of all shards, and the nodes of each group.

import { button, card, h, table, unseen } from "./dom.js";
import { count, ranges } from "./format.js";
import { badge } from "./nodes.js";

const rowsPerStep = 16;
const numberedShardsMax = 64;
const chipsMax = 9;
const hueCount = 6;

const paint = (group) => (group && group.level !== "good" ? group.level : `hue${Number(group?.id ?? 0) % hueCount}`);

export function groupsCard(groups, owners, view) {
  const rank = { bad: 0, warn: 1, good: 2 };
  const sorted = groups.length > rowsPerStep ? groups.toSorted((a, b) => rank[a.level] - rank[b.level]) : groups;
  const shown = sorted.slice(0, view.groupCount ?? rowsPerStep);
  const hiddenCount = groups.length - shown.length;
  const more = () => view.change({ groupCount: shown.length + 10 * rowsPerStep });
  return card("Shards and groups", `${count(owners.length, "shard")} · ${count(groups.length, "group")}`,
    h("p.muted", "Each key belongs to a shard. A group of nodes stores that shard, and the group's leader (★) orders its writes."),
    shardMap(owners, new Map(groups.map((group) => [group.id, group]))),
    table("Groups", ["Group", "Shards", "Nodes", "State"], shown.map(row)),
    hiddenCount > 0 && h("div.actions", button(`Show more (${count(hiddenCount, "group")} hidden)`, more)));
}

function row(group) {
  const isController = group.id === "0";
  return [
    [h(`span.swatch.${isController ? "none" : paint(group)}`), group.id],
    isController ? h("span.muted", "metadata") : ranges(group.shards) || "none",
    h("span.chips", chips(group)),
    badge(group),
  ];
}

function chips(group) {
  // Every node has a replica of group 0, but only a few vote.
  const ids = group.nodes.length > chipsMax ? group.voters.slice(0, chipsMax) : group.nodes;
  const shown = ids.map((id) => {
    const [style, mark, meaning] =
      group.missing.includes(id) ? ["bad", "✕ ", "missing"]
      : id === group.leader ? ["leader", "★ ", "leader"]
      : group.arriving.includes(id) ? ["faint", "+ ", "arriving"]
      : group.leaving.includes(id) ? ["faint", "− ", "leaving"]
      : group.voters.includes(id) ? ["voter", "", "follower"] : ["faint", "", "without a vote"];
    return h(`span.chip.${style}`, { title: `Node ${id}: ${meaning}` }, h("span", { "aria-hidden": "true" }, mark), id, unseen(` ${meaning},`));
  });
  return [shown, ids.length < group.nodes.length && h("span.muted", `and ${group.nodes.length - ids.length} more`)];
}

/** One cell for each shard; the table below has the same facts as text. */
function shardMap(owners, groups) {
  if (owners.length <= numberedShardsMax) {
    return h("div.shards", { "aria-hidden": "true" },
      owners.map((id, shard) => h(`span.${paint(groups.get(id))}`, { title: `Shard ${shard}: group ${id}` }, shard)));
  }
  // One path for each colour keeps thousands of shards cheap to draw.
  const columns = owners.length > 512 ? 192 : 64;
  const paths = new Map();
  owners.forEach((id, shard) => {
    const level = groups.get(id)?.level;
    const style = level === "good" ? "hue1" : level;
    paths.set(style, `${paths.get(style) ?? ""}M${shard % columns} ${Math.floor(shard / columns)}h.85v.85h-.85z`);
  });
  return h("svg.shard-map", { viewBox: `0 0 ${columns} ${Math.ceil(owners.length / columns)}`, "aria-hidden": "true" },
    [...paths].map(([style, d]) => h(`path.${style}`, { d })));
}
