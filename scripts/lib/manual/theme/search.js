// The search page. It shows what ranking.js finds in search-entries.js.
"use strict";

const EXCERPT_LENGTH = 220;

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
  const items = index.search(query).map((entry) => {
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
    const index = new SearchIndex(searchEntries);
    show(index, input.value);
    input.addEventListener("input", () => {
      // The Back button then returns to these results.
      history.replaceState(null, "", `?${new URLSearchParams({ q: input.value })}`);
      show(index, input.value);
    });
  }, 20);
}

start();
