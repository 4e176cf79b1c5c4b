// The card with the state of scheduled backups.

import { card, factRow, h, withCode } from "./dom.js";
import { absence, Feed } from "./feed.js";
import { count, duration, moment, sentence, size } from "./format.js";
import { badge, bar } from "./nodes.js";

const intervalMilliseconds = 5000;
const states = { off: ["idle", "Off"], starting: ["idle", "Starting"], ok: ["good", "Current"], behind: ["warn", "Behind"] };

export const backupsFeed = (signal, onChange) => new Feed(() => "admin/v1/backups", intervalMilliseconds, signal, onChange);

export function backupsCard(feed, now) {
  const status = !feed.failure && feed.data;
  const [level, state] = states[status?.state] ?? ["idle", status?.state];
  return h("div", { id: "backups" }, card("Backups", status && badge({ level, state }),
    !status ? h("p.empty", absence(feed, "Only administrators and users with the right to back up see the backups."))
      : status.schedule ? details(status, now)
      : [h("p", "No backups are scheduled."),
        h("p.muted", "To have the cluster back itself up to a folder or to S3, run:"),
        h("pre.command", "kvctl snapshot schedule DESTINATION")]));
}

function details({ schedule, restorableFrom, restorableUntil, backups, running, gaps, storedBytes, ...status }, now) {
  const time = (text) => moment(Date.parse(text), now);
  const newest = backups.findLast((backup) => !backup.problem);
  const gap = gaps.at(-1);
  const warnings = [
    status.alarm ?? (status.lastError?.resolved === false && status.lastError.message),
    status.problems.length > 0 && `The destination has ${count(status.problems.length, "problem")}; see 'kvctl snapshot status'`,
    !status.director && "The node that directs the backups does not answer, so these figures may be old",
  ].filter(Boolean);
  return [
    h("div",
      h("p.lead", restorableUntil ? `Restorable up to ${duration(Math.max(0, now - Date.parse(restorableUntil)))} ago` : "Nothing can be restored yet"),
      h("p.muted.mono", schedule.destination)),
    h("dl.rows.labelled",
      restorableFrom && factRow("Restorable from", time(restorableFrom)),
      newest && factRow("Last backup", `${time(newest.time)}, ${size(newest.bytes)}`),
      factRow("Backup every", duration(schedule.intervalSeconds * 1000)),
      factRow("Kept for", duration(schedule.retentionSeconds * 1000)),
      storedBytes > 0 && factRow("Stored", size(storedBytes))),
    running && h("div", h("p.muted", running.totalBytes ? `Backing up: ${size(running.doneBytes)} of ${size(running.totalBytes)}` : "A backup is starting."),
      bar(running.doneBytes / (running.totalBytes || 1))),
    gap && h("p.muted", `The log has a gap ${gap.until ? `from ${time(gap.from)} to ${time(gap.until)}` : `since ${time(gap.from)}`}. ${sentence(gap.reason)}`),
    warnings.map((text) => h("div.notice.warn", h("p", withCode(sentence(text))))),
  ];
}
