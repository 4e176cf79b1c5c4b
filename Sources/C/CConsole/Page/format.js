// Turns numbers into short English text.

const compact = new Intl.NumberFormat("en", { notation: "compact", maximumSignificantDigits: 3 });
const digits = new Intl.NumberFormat("en", { maximumSignificantDigits: 3 });
const grouped = new Intl.NumberFormat("en", { maximumFractionDigits: 0 });

export const whole = (number) => grouped.format(number);
export const rate = (number) => (number < 100_000 ? whole(number) : compact.format(number));
export const count = (number, one, many = `${one}s`) => `${whole(number)} ${number === 1 ? one : many}`;
export const percent = (share) => `${share < 0.1 ? (share * 100).toFixed(1) : whole(share * 100)}%`;
export const clock = (milliseconds) => new Date(milliseconds).toLocaleTimeString("en-GB");
export const day = (milliseconds) => new Date(milliseconds).toLocaleDateString("en-GB", { dateStyle: "medium" });
export const sentence = (text) => text[0].toUpperCase() + text.slice(1) + (/[.!?]$/.test(text) ? "" : ".");

/** A time of today, or else a day and a time. */
export const moment = (milliseconds, now) => day(milliseconds) === day(now) ? clock(milliseconds)
  : new Date(milliseconds).toLocaleString("en-GB", { day: "numeric", month: "short", hour: "2-digit", minute: "2-digit" });

export function size(bytes) {
  const units = ["B", "KiB", "MiB", "GiB", "TiB", "PiB"];
  let unit = 0;
  for (; bytes >= 1024 && unit < units.length - 1; unit++) bytes /= 1024;
  return `${digits.format(bytes)} ${units[unit]}`;
}

export const latency = (microseconds) =>
  microseconds < 1e6 ? `${digits.format(Math.round(microseconds / 10) / 100)} ms` : `${digits.format(microseconds / 1e6)} s`;

export function duration(milliseconds) {
  const units = [["day", 86_400_000], ["hour", 3_600_000], ["minute", 60_000]];
  const [name, length] = units.find(([, length]) => milliseconds >= 2 * length || milliseconds === length) ?? ["second", 1000];
  return count(Math.round(milliseconds / length), name);
}

/** "1, 2 and 3", or "1, 2, 3, 4 and 9 more". */
export function list(items, shownMax = 4) {
  const parts = items.length > shownMax + 1 ? [...items.slice(0, shownMax), `${items.length - shownMax} more`] : items;
  return parts.length < 2 ? parts.join("") : `${parts.slice(0, -1).join(", ")} and ${parts.at(-1)}`;
}

/** "node 1" or "nodes 1 and 2". */
export const named = (noun, ids) => `${noun}${ids.length === 1 ? "" : "s"} ${list(ids)}`;

/** Ascending numbers as "0–3 and 7". */
export function ranges(numbers) {
  const runs = [];
  for (const number of numbers) {
    if (runs.at(-1)?.[1] === number - 1) runs.at(-1)[1] = number;
    else runs.push([number, number]);
  }
  return list(runs.map(([first, last]) => (first === last ? `${first}` : `${first}–${last}`)));
}
