// Asks for the cluster's overview every second, and turns the nodes' counters into rates.

import { pause, request } from "./api.js";

/** How long the rates of each second are kept. */
export const liveMilliseconds = 120_000;
const intervalMilliseconds = 1000;
const timeoutMilliseconds = 3000;
/** An average over a longer time than this would not describe the present. */
const sampleMillisecondsMax = 10_000;

export class Monitor {
  /** The last answer of GET /v1/overview, always with its layout. */
  cluster = null;
  /** Why the last question failed; null if it was answered. */
  failure = null;
  /** The time of the last answer by the node's clock, because the browser's clock may differ. */
  now = 0;
  /** The whole cluster's traffic in each second, oldest first. */
  live = [];
  #samples = new Map();
  #sizes = new Map();

  /** Calls `onChange` after every question, until `signal` is aborted. */
  async run(signal, onChange) {
    while (!signal.aborted) {
      const begunAt = performance.now();
      try {
        const path = `v1/overview?layout=${encodeURIComponent(this.cluster?.layoutTag ?? "")}`;
        this.#take(await request(path, { signal: AbortSignal.timeout(timeoutMilliseconds) }));
      } catch (error) {
        this.failure = error;
      }
      if (signal.aborted) return;
      onChange();
      await pause(begunAt + intervalMilliseconds - performance.now());
    }
  }

  #take(cluster) {
    cluster.layout ??= this.cluster.layout;
    const samples = new Map();
    for (const node of cluster.nodes.filter((node) => node.pulse)) {
      const last = this.#samples.get(node.id);
      // In a large cluster, a node's pulse is renewed only every few seconds.
      node.rates = last?.pulse.uptimeMs === node.pulse.uptimeMs ? last.rates : last && rates(last.pulse, node.pulse);
      samples.set(node.id, node);
    }
    [this.cluster, this.#samples, this.failure, this.now] = [cluster, samples, null, cluster.nowMs ?? Date.now()];
    this.#sizes = new Map(cluster.nodes.map((node) => [node.id, (node.size = this.#sizeOf(node))]));
    this.live = this.live.filter((point) => point.at > this.now - liveMilliseconds);
    const measured = cluster.nodes.flatMap((node) => node.rates ?? []);
    if (measured.length) this.live.push({ at: this.now, ...total(measured, cluster.latencyBoundsUs) });
  }

  /** A node's data is still on its disk while it is down, so the node keeps its last known size. */
  #sizeOf({ id, pulse, last }) {
    if (pulse) return { bytes: pulse.dataBytes, at: this.now };
    const seen = this.#sizes.get(id);
    return last && !(seen?.at > last.seenAtMs) ? { bytes: last.dataBytes, at: last.seenAtMs } : seen;
  }
}

/** The rates per second between two pulses of a node; undefined after a restart or a long pause. */
function rates(before, after) {
  const milliseconds = after.uptimeMs - before.uptimeMs;
  const hasRestarted = milliseconds <= 0 || after.requests < before.requests || after.processorUs < before.processorUs;
  if (hasRestarted || milliseconds > sampleMillisecondsMax) return undefined;
  const perSecond = (difference) => (difference * 1000) / milliseconds;
  return {
    requests: perSecond(after.requests - before.requests),
    failures: perSecond(after.failures - before.failures),
    processor: perSecond(after.processorUs - before.processorUs) / 1e6,
    latency: after.latency.map((count, bucket) => perSecond(count - before.latency[bucket])),
  };
}

/** Adds up rates, and computes the quantiles of their latencies. */
export function total(measured, bounds) {
  const sum = (pick) => measured.reduce((all, one) => all + pick(one), 0);
  const counts = [...bounds, Infinity].map((_, bucket) => sum((one) => one.latency[bucket] ?? 0));
  return {
    requests: sum((one) => one.requests),
    failures: sum((one) => one.failures),
    median: quantile(0.5, counts, bounds),
    tail: quantile(0.99, counts, bounds),
  };
}

/** Interpolates within a bucket, as Prometheus does; null if nothing was counted. */
function quantile(share, counts, bounds) {
  let rank = share * counts.reduce((all, count) => all + count, 0);
  if (rank <= 0) return null;
  for (const [bucket, upper] of bounds.entries()) {
    const lower = bounds[bucket - 1] ?? 0;
    if (rank <= counts[bucket]) return lower + ((upper - lower) * rank) / counts[bucket];
    rank -= counts[bucket];
  }
  return bounds.at(-1);
}
