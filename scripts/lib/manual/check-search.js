// Runs the search of a built site, and prints each query that misses its page. scripts/site calls this.
// Usage: node check-search.js SITE [QUERY…]. With queries, it prints their first results instead.
"use strict";

const fs = require("fs");
const path = require("path");
const vm = require("vm");

const RESULTS_CHECKED = 3;
// A query, and the start of an address that must be among its first results.
const EXPECTED = {
  // Topics.
  "high latency": "operations/slowness.html",
  "how much RAM": "operations/sizing.html#memory",
  "split brain": "operations/emergency.html#lost-quorum",
  "datacenter failover": "operations/regions.html#recover-from-a-lost-region",
  "RPO": "operations/regions.html",
  "how do I scale out my cluster": "operations/placement.html#add-hosts",
  // Prefixes.
  "compac": "operations/slowness.html#compaction",
  "certif": "operations/security.html#certificates",
  "renew certifica": "operations/security.html#renew-certificates",
  "datacen failov": "operations/regions.html#recover-from-a-lost-region",
  // Synonyms, headings and names.
  "forgot admin password": "operations/emergency.html#reset-a-lost-administrator-password",
  "restore a backup": "operations/backup.html#restore-a-backup",
  "raft.heartbeat": "reference/settings.html#row-raft.heartbeat",
  "no_leader": "operations/alarms.html#no_leader",
  "HSET": "reference/redis-commands.html",
};

const [site, ...queries] = process.argv.slice(2);
for (const name of ["lunr.js", "search-entries.js", "ranking.js"]) {
  vm.runInThisContext(fs.readFileSync(path.join(site, name), "utf8"), { filename: name });
}
const index = new SearchIndex(searchEntries);
const firstResults = (query) => index.search(query).slice(0, RESULTS_CHECKED).map((entry) => entry.url);

for (const query of queries) console.log(`${query}: ${firstResults(query).join(" ")}`);
for (const [query, url] of queries.length > 0 ? [] : Object.entries(EXPECTED)) {
  const found = firstResults(query);
  if (found.some((result) => result.startsWith(url))) continue;
  console.log(`a search for "${query}" should find ${url}, but finds ${found.join(", ") || "nothing"}`);
  process.exitCode = 1;
}
