// The cards with the cluster's throughput and latency.

import { h } from "./dom.js";
import { latency, rate } from "./format.js";
import { historyMilliseconds } from "./monitor.js";

const [width, height] = [600, 100];
/** A line is interrupted if two points are further apart, as after the page was hidden. */
const gapMilliseconds = 5000;

export function trafficCards({ history, answeredAt }) {
  const now = history.at(-1);
  const timed = (microseconds) => (microseconds == null ? "–" : latency(microseconds));
  const draw = (title, names, format, least) => chart(title, history, answeredAt, names, format, least);
  return h("div.pair",
    h("section.card.traffic", { id: "throughput" },
      h("h2", "Throughput"),
      h("dl.figures",
        figure("requests per second", now ? rate(now.requests) : "–", "first"),
        figure("failed", now ? rate(now.failures) : "–", "failed")),
      draw("Requests per second", { requests: "first", failures: "failed" }, rate, 10)),
    h("section.card.traffic", { id: "latency" },
      h("h2", "Latency"),
      h("dl.figures", figure("median", timed(now?.median), "first"), figure("99th percentile", timed(now?.tail), "second")),
      draw("Latency", { tail: "second", median: "first" }, latency, 1000)));
}

const figure = (label, value, series) => h(`div.${series}`, h("dt", label), h("dd", value));

function chart(title, history, now, series, format, least) {
  const peak = Math.max(0, ...history.flatMap((point) => Object.keys(series).map((name) => point[name] ?? 0)));
  const top = roundedUp(Math.max(peak, least));
  // A new page starts with a shorter span, so that its first seconds are already a visible line.
  const span = Math.min(historyMilliseconds, Math.max(15_000, now - (history[0]?.at ?? now)));
  const x = (point) => (width * (1 - (now - point.at) / span)).toFixed(1);
  const paths = Object.entries(series).flatMap(([name, style]) => {
    if (style === "failed" && !history.some((point) => point[name])) return [];
    const runs = runsOf(history, name);
    const line = (run) => `M${run.map((point) => `${x(point)} ${(height * (1 - point[name] / top)).toFixed(1)}`).join("L")}h0`;
    return [
      h(`path.area.${style}`, { d: runs.map((run) => `${line(run)}V${height}H${x(run[0])}Z`).join("") }),
      h(`path.line.${style}`, { d: runs.map(line).join("") }),
    ];
  });
  const seconds = Math.round(span / 1000);
  return h("div.chart", { role: "img", "aria-label": `${title} in the last ${seconds} seconds; the peak is ${format(peak)}` },
    h("span.axis", format(top)),
    h("svg", { viewBox: `0 0 ${width} ${height}`, preserveAspectRatio: "none" },
      h("path.grid", { d: `M0 0H${width}M0 ${height / 2}H${width}M0 ${height}H${width}` }), paths),
    peak === 0 && h("p.muted.quiet", "No requests in this time"),
    h("div.axis.times", h("span", `${seconds} s ago`), h("span", "now")));
}

/** The stretches of the history in which a value was measured without a gap. */
function runsOf(history, name) {
  const runs = [];
  history.forEach((point, index) => {
    if (point[name] === null) return;
    const before = history[index - 1];
    if (before && before[name] !== null && point.at - before.at < gapMilliseconds) runs.at(-1).push(point);
    else runs.push([point]);
  });
  return runs;
}

function roundedUp(value) {
  const magnitude = 10 ** Math.floor(Math.log10(value));
  return [1, 2, 3, 5, 10].find((step) => step * magnitude >= value) * magnitude;
}
