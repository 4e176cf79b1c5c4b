// The page for running Redis commands. Its transcript lasts until the page is reloaded.

import { runCommands } from "./api.js";
import { button, databaseChoice, h } from "./dom.js";
import { latency, whole } from "./format.js";
import { openForm } from "./forms.js";
import { brief, isPlain, splitCommand } from "./words.js";

const entriesMax = 100;
const elementsMax = 500;
const replyLengthMax = 50_000;
const examples = ["SET greeting hello", "GET greeting", "HSET user:1 name Ada born 1815", "HGETALL user:1", "INFO server"];

export function commandsPage() {
  const history = [];
  let recalled = 0;
  const choice = databaseChoice();
  const transcript = h("div.transcript", { role: "log", "aria-label": "Commands and their replies", tabindex: 0 });
  const input = h("textarea.mono", {
    rows: 1, spellcheck: "false", autocapitalize: "off", enterkeyhint: "send", placeholder: "GET greeting",
    "aria-describedby": "command-help", onkeydown, oninput: () => enter(input.value),
  });
  const element = h("div.stack",
    h("h1.unseen", "Commands"),
    h("section.card.terminal",
      transcript,
      h("form.toolbar", { onsubmit: (event) => (event.preventDefault(), submit()) },
        choice.element, h("label.field.grow", h("span", "Redis command"), input), h("button.primary", "Run")),
      h("p.muted", { id: "command-help" },
        "Enter runs the command, and ↑ recalls an earlier one. Shift+Enter adds a line; send MULTI, its commands and EXEC together.")),
    h("div.examples", h("span.muted", "Try"), examples.map((text) => button(text, () => (enter(text), input.focus()), "plain.mono"))));

  function enter(text) {
    if (input.value !== text) input.value = text;
    input.rows = Math.min(text.split("\n").length, 10);
  }

  function onkeydown(event) {
    const step = { ArrowUp: -1, ArrowDown: 1 }[event.key];
    if (event.key === "Enter" && !event.shiftKey && !event.isComposing) submit();
    else if (step && (input.value === "" || input.value === history[recalled])) {
      recalled = Math.max(0, Math.min(history.length, recalled + step));
      enter(history[recalled] ?? "");
    } else return;
    event.preventDefault();
  }

  function submit() {
    const lines = input.value.split("\n").filter((line) => line.trim());
    if (!lines.length) return;
    let commands;
    try {
      commands = lines.map(splitCommand);
    } catch (error) {
      return void record(lines.join("\n"))(error.message, true);
    }
    const names = commands.map(([name]) => brief(name).toUpperCase());
    if (names.lastIndexOf("MULTI") > Math.max(names.lastIndexOf("EXEC"), names.lastIndexOf("DISCARD"))) {
      return enter(`${input.value.trimEnd()}\n`);
    }
    const flush = names.find((name) => name === "FLUSHALL" || name === "FLUSHDB");
    if (!flush) return void run(lines, commands, names);
    const scope = flush === "FLUSHALL" ? "all databases" : "the database";
    const content = h("p", `${flush} deletes every key of ${scope}, on all nodes. Only a backup can bring them back.`);
    openForm({ title: `Run ${flush}?`, action: "Delete all keys", isDestructive: true, content, submit: () => void run(lines, commands, names) });
  }

  async function run(lines, commands, names) {
    if (history.push(lines.join("\n")) > entriesMax) history.shift();
    recalled = history.length;
    enter("");
    const [answer, begunAt] = [record(lines.join("\n")), performance.now()];
    try {
      const { replies } = await runCommands(Number(choice.select.value), commands);
      replies.forEach((reply, index) => {
        if (names[index] === "SELECT" && reply?.status === "OK") choice.select.value = commands[index][1];
        answer(replyText(reply), Boolean(reply?.error), performance.now() - begunAt);
      });
    } catch (error) {
      answer(error.message, true);
    }
  }

  /** Adds a command to the transcript, and returns a function that adds a reply to it. */
  function record(command) {
    const time = h("span.muted", { "aria-hidden": "true" }, "…");
    const entry = h("div.entry", h("div.asked", h("pre", command), time));
    transcript.append(entry);
    if (transcript.childElementCount > entriesMax) transcript.firstChild.remove();
    return (text, isError, milliseconds) => {
      const cut = text.length > replyLengthMax ? `\n… and ${whole(text.length - replyLengthMax)} more characters` : "";
      entry.append(h(isError ? "pre.reply.failed" : "pre.reply", text.slice(0, replyLengthMax), cut));
      time.textContent = milliseconds === undefined ? "" : latency(milliseconds * 1000);
      transcript.scrollTop = transcript.scrollHeight;
    };
  }

  return { element, isKept: true };
}

/** A reply in the manner of redis-cli. */
function replyText(reply) {
  if (reply === null) return "(nil)";
  if (typeof reply === "boolean") return `(${reply})`;
  if (Array.isArray(reply)) return numbered(reply, replyText);
  if (reply.map) {
    const keys = reply.map.filter((_, index) => index % 2 === 0);
    return numbered(keys, (key, index) => `${replyText(key)} => ${replyText(reply.map[2 * index + 1])}`);
  }
  if (reply.error !== undefined) return `(error) ${reply.error}`;
  if (reply.number !== undefined) return `(${/^-?\d+$/.test(reply.number) ? "integer" : "double"}) ${reply.number}`;
  if (reply.status !== undefined) return reply.status;
  const lines = typeof reply === "string" && reply.replaceAll("\r\n", "\n");
  return lines && lines.includes("\n") && isPlain(lines) ? lines.trimEnd() : `"${brief(reply, replyLengthMax)}"`;
}

function numbered(elements, text) {
  if (!elements.length) return "(empty)";
  const shown = elements.slice(0, elementsMax);
  const width = `${shown.length}) `.length;
  const lines = shown.map((element, index) =>
    `${index + 1}) `.padStart(width) + text(element, index).replaceAll("\n", `\n${" ".repeat(width)}`));
  if (elements.length > shown.length) lines.push(`… and ${whole(elements.length - shown.length)} more`);
  return lines.join("\n");
}
