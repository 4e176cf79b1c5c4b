// The nodes by zone: a card for each, or in a large cluster a tile that opens the card.

import { button, factRow, h, unseen } from "./dom.js";
import { count, day, duration, named, percent, rate, size } from "./format.js";

const cardsMax = 12;
const certificateWarningMilliseconds = 14 * 86_400_000;

export const badge = ({ level, state }) => h(`span.badge.${level}`, state);

export function nodesSection({ nodes, groups, lostZones }, { cluster: { node: ownID }, now }, view) {
  const zones = [...new Set(nodes.map((node) => node.zone))].sort();
  const hasZones = zones.some(Boolean);
  const isDense = nodes.length > cardsMax;
  const cards = (chosen) => h("ul.nodes", chosen.map((node) => nodeCard(node, ownID, now)));
  const tiles = (chosen) => h("ul.tiles", chosen.map((node) => h("li", tile(node, view))));
  const versions = [...new Set(nodes.flatMap((node) => node.pulse?.version ?? []))];
  // A missing node counts until its groups have been rebuilt elsewhere.
  const holders = new Set(groups.flatMap((group) => (group.id === "0" ? [] : group.nodes)));
  const sizes = nodes.filter((node) => node.size && (node.pulse || holders.has(node.id))).map((node) => node.size.bytes);
  const expiry = Math.min(...nodes.map((node) => node.last?.certificateExpiresAtMs ?? Infinity));
  const summary = [
    count(nodes.length, "node"), hasZones && count(zones.length, "zone"),
    sizes.length && `${size(sizes.reduce((sum, bytes) => sum + bytes, 0))} in all replicas`,
    isDense && expiry < Infinity && `first certificate expires on ${day(expiry)}`, versions.length && named("version", versions),
  ];
  return h("section", { id: "nodes" },
    h("div.section-head", h("h2", "Nodes"), h("span.aside", summary.filter(Boolean).join(" · "))),
    h(hasZones ? "div.zones" : "div", zones.map((zone) =>
      h("div.zone",
        hasZones && h("h3", zone ? `Zone ${zone}` : "No zone", lostZones.includes(zone) && h("b.lost", " is down")),
        (isDense ? tiles : cards)(nodes.filter((node) => node.zone === zone))))),
    isDense && h("div.chosen", cards(nodes.filter((node) => node.id === (view.node ?? ownID)))));
}

function tile(node, view) {
  const isWell = node.level === "good";
  const figure = !isWell ? node.state : node.rates ? `${rate(node.rates.requests)}/s` : "–";
  const content = [h("b", unseen("Node "), node.id), " ", isWell && unseen(`${node.state}, `), h("span", figure)];
  const open = () => {
    view.change({ node: node.id });
    document.querySelector(".chosen").scrollIntoView({ block: "nearest" });
  };
  return button(content, open, `tile.${node.level}`, {
    "data-node": node.id,
    "aria-pressed": String(view.node === node.id),
  });
}

function nodeCard(node, ownID, now) {
  const { pulse, rates } = node;
  const role = node.leads.length ? `★ Leads ${named("group", node.leads)}` : "Leads no group";
  const row = (label, value, share) => factRow(label, value, share !== undefined && bar(share));
  const diskShare = pulse?.diskSizeBytes ? 1 - pulse.diskFreeBytes / pulse.diskSizeBytes : undefined;
  const lasting = [node.size && row("Data", size(node.size.bytes)), certificateRow(node.last?.certificateExpiresAtMs, now)];
  const absence = node.contact === "up" ? "No figures yet. Older versions report none."
    : node.size ? `These figures are from ${duration(Math.max(0, now - node.size.at))} ago.` : "No figures while it does not answer.";
  return h(`li.card.node.${node.level}`, { "data-node": node.id },
    h("div.card-head", h("b", `Node ${node.id}`), badge(node)),
    h("p.muted", node.http, node.id === ownID && " · serves this page"),
    !pulse ? [h("dl.rows", lasting), h("p.foot", absence)] : [
      h("dl.rows",
        row("Requests", rates ? `${rate(rates.requests)}/s` : "–"),
        row("Processor", rates ? percent(rates.processor) : "–", rates?.processor ?? 0),
        row("Disk", diskShare === undefined ? "–" : `${percent(diskShare)} full`, diskShare),
        row("Memory", size(pulse.residentBytes)),
        row("Version", pulse.version),
        lasting),
      h("p.foot", h(node.leads.length ? "span.leads" : "span", role), h("span", `up ${duration(pulse.uptimeMs)}`)),
    ]);
}

function certificateRow(expiry, now) {
  if (expiry === undefined) return null;
  const style = expiry <= now ? "span.toned.bad" : expiry < now + certificateWarningMilliseconds ? "span.toned.warn" : "span";
  return factRow("Certificate", h(style, { title: day(expiry) }, expiry > now ? `expires in ${duration(expiry - now)}` : `expired on ${day(expiry)}`));
}

/** A bar that repeats the number next to it, so screen readers skip it. */
export const bar = (share) =>
  h("svg.bar", { "aria-hidden": "true" }, h("rect", { width: `${(Math.min(share, 1) * 100).toFixed(1)}%`, height: "100%" }));
