// Finds and ranks sections. Queries may be questions, starts of words, or names such as `raft.heartbeat`.
// This file needs lunr but no browser, so that check-search.js can run it.
"use strict";

const RESULTS_MAX = 30;
const PREFIX_LENGTH_MIN = 3;
// If the manual has the word as it was typed, longer words count this much: "log" should not lead to "login".
const COMPLETION_WEIGHT = 0.25;
// Most readers want a task's page before the reference, and both before the design.
const PART_WEIGHTS = { Reference: 0.7, Internals: 0.35 };
// lunr's own list would drop words that matter here, such as "get", "no" and "off".
const STOP_WORDS = new Set(
  "a an and are be can do does for has have how i if in is it its many much must my of or s should the to was we what when which why with"
    .split(" "));
// The reader's word, and the manual's, on every page. Words for the topic of one section belong in topics.toml.
const SYNONYMS = new Map(Object.entries({
  admin: "administrator", forgot: "lost", forgotten: "lost", firewall: "ports", migrate: "import", migration: "import",
  decommission: "remove", downgrade: "roll", rollback: "roll", ssl: "tls", k8s: "kubernetes",
}));

const words = (text) =>
  text.toLowerCase().split(/[^\p{L}\p{N}]+/u)
    .filter((word) => word && !STOP_WORDS.has(word))
    .map((word) => SYNONYMS.get(word) ?? word);
const stem = (word) => lunr.stemmer(new lunr.Token(word)).toString();

class SearchIndex {
  constructor(entries) {
    this.entries = entries;
    this.topics = entries.map((entry) => (entry.topics ?? []).map((topic) => words(topic).map(stem)));
    // Prefixes are compared with whole words, because a prefix such as "certifica" is longer than its word's stem.
    const stems = this.stems = new Map();
    const stemmed = (text) => words(text).map((word) => stems.get(word) ?? stems.set(word, stem(word)).get(word));
    this.index = lunr(function () {
      this.pipeline.reset();
      this.field("title", { boost: 3 });
      this.field("page");
      this.field("text");
      entries.forEach((entry, id) => {
        const text = [entry.text, ...entry.topics ?? []].join(" ");
        this.add({ id, title: stemmed(entry.title), page: stemmed(entry.page), text: stemmed(text) });
      });
    });
  }

  /** The stems that a typed word may stand for, with their weights. */
  meanings(typed) {
    const meanings = new Map();
    if (typed.length >= PREFIX_LENGTH_MIN) {
      const weight = this.stems.has(typed) ? COMPLETION_WEIGHT : 1;
      for (const [word, term] of this.stems) if (word.startsWith(typed)) meanings.set(term, weight);
    }
    return meanings.set(stem(typed), 1);
  }

  /** The score of each entry that has a typed word. Only the word's best meaning counts. */
  scores(meanings) {
    const scores = new Map();
    for (const [term, weight] of meanings) {
      for (const match of this.index.query((query) => query.term(term, { usePipeline: false }))) {
        scores.set(match.ref, Math.max(scores.get(match.ref) ?? 0, match.score * weight));
      }
    }
    return scores;
  }

  /** The share of the typed words that the entry's best topic covers. A topic counts only if all its words were typed. */
  topicShare(id, meaningsOfWords) {
    const isTyped = (term) => meaningsOfWords.some((meanings) => meanings.get(term) === 1);
    const lengths = this.topics[id].filter((topic) => topic.every(isTyped)).map((topic) => topic.length);
    return Math.min(1, Math.max(0, ...lengths) / meaningsOfWords.length);
  }

  /** The best entries. A section ranks higher if it has all words, the query as it was typed, or the query as a topic. */
  search(text) {
    const meaningsOfWords = [...new Set(words(text))].map((word) => this.meanings(word));
    const scoresOfWords = meaningsOfWords.map((meanings) => this.scores(meanings));
    const phrase = text.trim().toLowerCase();
    const ranked = [...new Set(scoresOfWords.flatMap((scores) => [...scores.keys()]))].map((id) => {
      const entry = this.entries[id];
      const scores = scoresOfWords.filter((scores) => scores.has(id)).map((scores) => scores.get(id));
      const share = scores.length / scoresOfWords.length;
      const title = entry.title.toLowerCase();
      const isQuoted = scoresOfWords.length > 1 && `${title} ${entry.text.toLowerCase()}`.includes(phrase);
      const exactness = title === phrase ? 4 : isQuoted ? 1.5 : 1;
      // The cube keeps a topic that is only a small part of a long question from deciding the order.
      const topicality = 1 + 12 * this.topicShare(id, meaningsOfWords) ** 3;
      const weight = share * exactness * topicality * (PART_WEIGHTS[entry.part] ?? 1);
      return { entry, score: scores.reduce((sum, score) => sum + score) * weight };
    });
    return ranked.sort((a, b) => b.score - a.score).slice(0, RESULTS_MAX).map((result) => result.entry);
  }
}
