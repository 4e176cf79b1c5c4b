import { pause, request } from "./api.js";

const timeoutMilliseconds = 8000;

/** Polls one route until `signal` is aborted, and keeps the last answer. It stops if the user may not use the route. */
export class Feed {
  data = null;
  /** Why the last question failed; null if it was answered. */
  failure = null;

  /** `path` is a function, which gives the address for each question. */
  constructor(path, intervalMilliseconds, signal, onChange) {
    this.#run(path, intervalMilliseconds, signal, onChange);
  }

  async #run(path, intervalMilliseconds, signal, onChange) {
    while (!signal.aborted && this.failure?.status !== 403) {
      try {
        [this.data, this.failure] = [await request(path(), { signal: AbortSignal.timeout(timeoutMilliseconds) }), null];
      } catch (error) {
        this.failure = error;
      }
      if (signal.aborted) return;
      onChange(this);
      await pause(intervalMilliseconds);
    }
  }
}

/** Why a feed has no data, as a sentence; `secrecy` is the reason for a user without the permission. */
export function absence({ failure }, secrecy) {
  if (!failure) return "Loading…";
  return { 403: secrecy, 404: "This node runs an older version, which does not report this." }[failure.status] ?? failure.message;
}
