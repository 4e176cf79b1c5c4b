// Searches the sections in search-entries.js. Queries may be questions, or names such as `raft.heartbeat`.
"use strict";

const RESULTS_MAX = 30;
const EXCERPT_LENGTH = 220;
// Most readers want a task's page before the reference, and both before the design.
const PART_WEIGHTS = { Reference: 0.7, Internals: 0.35 };
// lunr's own list would drop words that matter here, such as "get", "no" and "off".
const STOP_WORDS = new Set(
  "a an and are be can do does for has have how i if in is it its many much must my of or s should the to was we what when which why with"
    .split(" "));
// The reader's word, and the manual's.
const SYNONYMS = new Map(Object.entries({
  admin: "administrator", forgot: "lost", forgotten: "lost", firewall: "ports", migrate: "import", migration: "import",
  decommission: "remove", downgrade: "roll", rollback: "roll",
}));

const words = (text) =>
  text.toLowerCase().split(/[^\p{L}\p{N}]+/u)
    .filter((word) => word && !STOP_WORDS.has(word))
    .map((word) => SYNONYMS.get(word) ?? word);
const stem = (word) => lunr.stemmer(new lunr.Token(word)).toString();

function buildIndex() {
  return lunr(function () {
    this.pipeline.reset();
    this.pipeline.add(lunr.stemmer);
    this.field("title", { boost: 3 });
    this.field("page");
    this.field("text");
    searchEntries.forEach((entry, id) => {
      this.add({ id, title: words(entry.title), page: words(entry.page), text: words(entry.text) });
    });
  });
}

/** The best entries. A section ranks higher if it has all words, or has the query as it was typed. */
function search(index, text) {
  const terms = [...new Set(words(text).map(stem))];
  if (terms.length === 0) return [];
  const phrase = text.trim().toLowerCase();
  const matches = index.query((query) => query.term(terms, { usePipeline: false }));
  const ranked = matches.map((match) => {
    const entry = searchEntries[match.ref];
    const share = Object.keys(match.matchData.metadata).length / terms.length;
    const title = entry.title.toLowerCase();
    const isQuoted = terms.length > 1 && `${title} ${entry.text.toLowerCase()}`.includes(phrase);
    const exactness = title === phrase ? 4 : isQuoted ? 1.5 : 1;
    return { entry, score: match.score * share * exactness * (PART_WEIGHTS[entry.part] ?? 1) };
  });
  return ranked.sort((a, b) => b.score - a.score).slice(0, RESULTS_MAX).map((result) => result.entry);
}

/** The part of a section's text around the longest word of the query that it has. */
function excerpt(text, query) {
  const places = words(query).sort((a, b) => b.length - a.length).map((word) => text.toLowerCase().indexOf(word));
  const place = places.find((found) => found >= 0) ?? 0;
  const start = place < EXCERPT_LENGTH / 2 ? 0 : text.indexOf(" ", place - EXCERPT_LENGTH / 3) + 1;
  const end = start + EXCERPT_LENGTH;
  return (start > 0 ? "…" : "") + text.slice(start, end) + (end < text.length ? "…" : "");
}

function show(index, query) {
  const element = (tag, properties) => Object.assign(document.createElement(tag), properties);
  const items = search(index, query).map((entry) => {
    const item = element("li");
    item.append(
      element("a", { href: entry.url, textContent: entry.title }),
      element("small", { textContent: `${entry.part} › ${entry.page}` }),
      element("p", { textContent: excerpt(entry.text, query) }));
    return item;
  });
  document.getElementById("results").replaceChildren(...items);
  const hint = query.trim() ? "Nothing was found. Try other words." : "Type a question or a name above.";
  document.getElementById("summary").textContent = items.length > 0 ? "" : hint;
}

function start() {
  const input = document.querySelector("input[name=q]");
  input.value = new URLSearchParams(location.search).get("q") ?? "";
  input.focus();
  document.getElementById("summary").textContent = "Searching…";
  // Building the index takes about a second, so let the browser draw the page first.
  setTimeout(() => {
    const index = buildIndex();
    show(index, input.value);
    input.addEventListener("input", () => {
      // The Back button then returns to these results.
      history.replaceState(null, "", `?${new URLSearchParams({ q: input.value })}`);
      show(index, input.value);
    });
  }, 20);
}

start();
