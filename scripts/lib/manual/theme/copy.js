// Adds a copy button to each code block. Blocks of the language `text` get one too, because some hold Redis commands.
"use strict";

const MESSAGE_MILLISECONDS = 2000;

/** The text to copy. Of a `console` block, that is only the commands, without their prompts and output. */
function commands(code) {
  const text = code.textContent.trimEnd();
  if (code.parentElement.lang !== "console") return text;
  return text.split("\n").filter((line) => line.startsWith("$ ")).map((line) => line.slice(2)).join("\n");
}

/** Returns whether the text was copied. Browsers offer no `navigator.clipboard` over plain HTTP, and may refuse it. */
async function copy(text) {
  try {
    await navigator.clipboard.writeText(text);
    return true;
  } catch {
    const fill = (event) => {
      event.clipboardData.setData("text/plain", text);
      event.preventDefault();
    };
    document.addEventListener("copy", fill);
    const isCopied = document.execCommand("copy");
    document.removeEventListener("copy", fill);
    return isCopied;
  }
}

function addButton(code) {
  const element = (tag, properties) => Object.assign(document.createElement(tag), properties);
  const button = element("button", { type: "button", textContent: "Copy", ariaLabel: "Copy this code block" });
  const message = element("span", { role: "status" });
  let timer;
  button.addEventListener("click", async () => {
    message.textContent = await copy(commands(code)) ? "Copied" : "Copying failed; select the text instead";
    clearTimeout(timer);
    timer = setTimeout(() => { message.textContent = ""; }, MESSAGE_MILLISECONDS);
  });
  const bar = element("div", { className: "copy" });
  bar.append(message, button);
  code.parentElement.before(bar);
}

document.querySelectorAll("main pre > code").forEach(addButton);
