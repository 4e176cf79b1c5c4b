// The cards with the cluster's throughput and latency.

import { choices, h } from "./dom.js";
import { clock, duration, latency, named, rate } from "./format.js";
import { liveMilliseconds } from "./monitor.js";

const [width, height] = [600, 100];
const spans = [[3_600_000, "1 hour"], [900_000, "15 min"], [liveMilliseconds, "2 min"]];
/** A line is interrupted if two points are further apart, as when no node ran. */
const gapMilliseconds = 25_000;
const spanMillisecondsMin = 30_000;

/** `recorded` has a point for every ten seconds, and the monitor has one for every second since the page was opened. */
export function trafficSection({ live, now, cluster }, recorded, view) {
  const chosen = view.span ?? spans[0][0];
  const isLive = chosen === liveMilliseconds;
  const boundary = isLive ? (live[0]?.at ?? now) : (recorded.at(-1)?.at ?? 0);
  const points = [...recorded.filter(({ at }) => at <= boundary), ...live.filter(({ at }) => at >= boundary)]
    .filter(({ at }) => at >= now - chosen);
  // A young cluster gets a shorter span, so that its first minutes are already a visible line.
  const covered = Math.max(spanMillisecondsMin, now - (points[0]?.at ?? now));
  const span = covered > 0.9 * chosen ? chosen : covered;
  const distance = (point) => Math.abs(point.at - (now - span * (1 - view.pointer)));
  const pointed = view.pointer == null ? undefined : points.toSorted((a, b) => distance(a) - distance(b))[0];
  const shown = pointed ?? live.at(-1) ?? points.findLast(({ at }) => at > now - gapMilliseconds);
  const plot = { points, now, span, pointed, view };
  const timed = (microseconds) => (microseconds == null ? "–" : latency(microseconds));
  const heading = (title) => h("div.card-head", h("h2", title), h("span.aside", pointed && `at ${clock(pointed.at)}`));
  const unrecorded = cluster.nodes.filter((node) => node.contact === "up" && !node.last && !(node.pulse?.uptimeMs < 15_000));
  return h("section", { id: "traffic" },
    h("div.section-head", h("h2", "Traffic"), choices("Time span", spans, chosen, (span) => view.change({ span }))),
    h("div.pair",
      h("section.card.traffic", { id: "throughput" },
        heading("Throughput"),
        h("dl.figures",
          figure("requests per second", shown ? rate(shown.requests) : "–", "first"),
          figure("failed", shown ? rate(shown.failures) : "–", "failed")),
        chart("Requests per second", plot, { requests: "first", failures: "failed" }, rate, 10)),
      h("section.card.traffic", { id: "latency" },
        heading("Latency"),
        h("dl.figures", figure("median", timed(shown?.median), "first"), figure("99th percentile", timed(shown?.tail), "second")),
        chart("Latency", plot, { tail: "second", median: "first" }, latency, 1000))),
    unrecorded.length > 0 && h("p.muted.remark",
      `The past lacks the clients of ${named("node", unrecorded.map((node) => node.id))}, because older versions record no history.`));
}

const figure = (label, value, series) => h(`div.${series}`, h("dt", label), h("dd", value));

function chart(title, { points, now, span, pointed, view }, series, format, least) {
  const peak = Math.max(0, ...points.flatMap((point) => Object.keys(series).map((name) => point[name] ?? 0)));
  const top = roundedUp(Math.max(peak, least));
  const x = (point) => (width * (1 - (now - point.at) / span)).toFixed(1);
  const paths = Object.entries(series).flatMap(([name, style]) => {
    const runs = runsOf(style === "failed" ? aroundFailures(points) : points, name);
    const line = (run) => `M${run.map((point) => `${x(point)} ${(height * (1 - point[name] / top)).toFixed(1)}`).join("L")}h0`;
    return [
      h(`path.area.${style}`, { d: runs.map((run) => `${line(run)}V${height}H${x(run[0])}Z`).join("") }),
      h(`path.line.${style}`, { d: runs.map(line).join("") }),
    ];
  });
  const onpointermove = ({ currentTarget, clientX }) => {
    const box = currentTarget.getBoundingClientRect();
    view.change({ pointer: (clientX - box.left) / box.width });
  };
  const label = `${title} in the last ${duration(span)}; the peak is ${format(peak)}`;
  return h("div.chart", { role: "img", "aria-label": label, onpointermove, onpointerleave: () => view.change({ pointer: null }) },
    h("span.axis", format(top)),
    h("svg", { viewBox: `0 0 ${width} ${height}`, preserveAspectRatio: "none" },
      h("path.grid", { d: `M0 0H${width}M0 ${height / 2}H${width}M0 ${height}H${width}` }), paths,
      pointed && h("path.pointer", { d: `M${x(pointed)} 0V${height}` })),
    h("div.axis.times", h("span", `${duration(span)} ago`), h("span", "now")),
    peak === 0 && h("p.muted.quiet", "No requests in this time"));
}

/** Keeps the red line off the times without failures. */
const aroundFailures = (points) => points.map((point, index) =>
  [-1, 0, 1].some((step) => points[index + step]?.failures) ? point : { ...point, failures: null });

/** The stretches in which a value was measured without a gap. */
function runsOf(points, name) {
  const runs = [];
  points.forEach((point, index) => {
    if (point[name] === null) return;
    const before = points[index - 1];
    if (before && before[name] !== null && point.at - before.at < gapMilliseconds) runs.at(-1).push(point);
    else runs.push([point]);
  });
  return runs;
}

function roundedUp(value) {
  const magnitude = 10 ** Math.floor(Math.log10(value));
  return [1, 2, 3, 5, 10].find((step) => step * magnitude >= value) * magnitude;
}
