// Modal forms. The browser's <dialog> keeps the focus inside, closes on Escape, and returns the focus.

import { button, h, patch, problem } from "./dom.js";
import { indented, isJSON } from "./json.js";
import { escaped, isPlain, unescaped } from "./words.js";

/** A field for a word; if the word is not plain text, the field shows and reads escapes. */
export function wordField(label, word = "", { isLong = false, isFixed = false } = {}) {
  const hasEscapes = !isPlain(word) || (!isLong && word.includes("\n"));
  const attributes = { spellcheck: "false", autocapitalize: "off", autocomplete: "off", readonly: isFixed };
  const input = isLong ? h("textarea.mono", { rows: 8, ...attributes }) : h("input.mono", attributes);
  input.value = hasEscapes ? escaped(word) : word;
  const hint = hasEscapes && h("small", "This is not plain text. Write a byte as \\xff, and a backslash as \\\\.");
  const shown = input.value;
  const indent = () => isJSON(input.value) && (input.value = indented(input.value));
  return {
    element: [
      h("label.field", h("span", label), input, hint),
      isLong && !hasEscapes && isJSON(word) && h("div", button("Indent the JSON", indent, "quiet")),
    ],
    isEdited: () => input.value !== shown,
    read: () => (input.value === shown ? word : hasEscapes ? unescaped(input.value) : input.value),
  };
}

/**
 * Opens a form. `submit` closes it by returning nothing; it keeps it open by throwing, or by returning
 * `{notice, action}` with an element to show and a new label for the button.
 */
export function openForm({ title, content, action = "Save", isDestructive = false, submit }) {
  const notices = h("div");
  const confirm = h(isDestructive ? "button.danger" : "button.primary", action);
  let isBusy = false;
  async function onsubmit(event) {
    event.preventDefault();
    if (isBusy) return;
    isBusy = true;
    try {
      const objection = await submit();
      if (!objection) return dialog.close();
      notices.replaceChildren(objection.notice);
      patch(confirm, objection.action ?? action);
    } catch (error) {
      notices.replaceChildren(problem(error));
    } finally {
      isBusy = false;
    }
  }
  const dialog = h("dialog", { "aria-labelledby": "form-title", onclose: () => dialog.remove() },
    h("form", { onsubmit },
      h("h2", { id: "form-title" }, title), content, notices,
      h("div.actions", button("Cancel", () => dialog.close()), confirm)));
  document.body.append(dialog);
  dialog.showModal();
}
