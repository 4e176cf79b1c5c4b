// The nodes by zone: a card for each, or in a large cluster a tile that opens the card.

import { button, h, unseen } from "./dom.js";
import { count, duration, named, percent, rate, size } from "./format.js";

const cardsMax = 12;

export const badge = ({ level, state }) => h(`span.badge.${level}`, state);

export function nodesSection(nodes, ownID, view) {
  const zones = [...new Set(nodes.map((node) => node.zone))].sort();
  const hasZones = zones.some(Boolean);
  const isDense = nodes.length > cardsMax;
  const cards = (chosen) => h("ul.nodes", chosen.map((node) => nodeCard(node, ownID)));
  const tiles = (chosen) => h("ul.tiles", chosen.map((node) => h("li", tile(node, view))));
  const versions = [...new Set(nodes.flatMap((node) => node.pulse?.version ?? []))];
  const summary = [count(nodes.length, "node"), hasZones && count(zones.length, "zone"), versions.length && named("version", versions)];
  return h("section", { id: "nodes" },
    h("div.section-head", h("h2", "Nodes"), h("span.aside", summary.filter(Boolean).join(" · "))),
    h(hasZones ? "div.zones" : "div", zones.map((zone) =>
      h("div.zone",
        hasZones && h("h3", zone ? `Zone ${zone}` : "No zone"),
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

function nodeCard(node, ownID) {
  const { pulse, rates } = node;
  const role = node.leads.length ? `★ Leads ${named("group", node.leads)}` : "Leads no group";
  const row = (label, value, share) => h("div", h("dt", label), h("dd", share !== undefined && bar(share), h("span", value)));
  const diskShare = pulse?.diskSizeBytes ? 1 - pulse.diskFreeBytes / pulse.diskSizeBytes : undefined;
  const absence = node.contact === "up" ? "No figures yet. Older versions report none." : "No figures while it does not answer.";
  return h(`li.card.node.${node.level}`, { "data-node": node.id },
    h("div.card-head", h("b", `Node ${node.id}`), badge(node)),
    h("p.muted", node.http, node.id === ownID && " · serves this page"),
    !pulse ? h("p.absent", absence) : [
      h("dl.rows",
        row("Requests", rates ? `${rate(rates.requests)}/s` : "–"),
        row("Processor", rates ? percent(rates.processor) : "–", rates?.processor ?? 0),
        row("Disk", diskShare === undefined ? "–" : `${percent(diskShare)} full`, diskShare),
        row("Data", size(pulse.dataBytes)),
        row("Memory", size(pulse.residentBytes))),
      h("p.foot", h(node.leads.length ? "span.leads" : "span", role), h("span", `up ${duration(pulse.uptimeMs)}`)),
    ]);
}

/** A bar that repeats the number next to it, so screen readers skip it. */
export const bar = (share) =>
  h("svg.bar", { "aria-hidden": "true" }, h("rect", { width: `${(Math.min(share, 1) * 100).toFixed(1)}%`, height: "100%" }));
