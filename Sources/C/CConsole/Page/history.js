// The cluster's traffic in the last hour, as the nodes have recorded it.

import { Feed } from "./feed.js";
import { total } from "./monitor.js";

const intervalMilliseconds = 5000;
const overlapMilliseconds = 30_000;
/** Every so many questions ask for the whole hour, because a node that was cut off delivers its past late. */
const questionsPerRenewal = 12;

export class History {
  /** The rates in each interval, oldest first. */
  points = [];
  #since = 0;

  constructor(signal, onChange) {
    let questionCount = 0;
    const path = () => {
      const isRenewal = questionCount++ % questionsPerRenewal === 0 || !this.points.length;
      this.#since = isRenewal ? 0 : this.points.at(-1).at - overlapMilliseconds;
      return `v1/traffic?since=${this.#since}`;
    };
    new Feed(path, intervalMilliseconds, signal, ({ data, failure }) => failure || (this.#take(data), onChange()));
  }

  #take({ intervalMs, latencyBoundsUs, intervals }) {
    const perSecond = (number) => (number * 1000) / intervalMs;
    const fresh = intervals.map(({ endsAtMs, requests, failures, latency }) => ({
      at: endsAtMs,
      ...total([{ requests: perSecond(requests), failures: perSecond(failures), latency }], latencyBoundsUs),
    }));
    this.points = [...this.points.filter((point) => point.at <= this.#since), ...fresh];
  }
}
