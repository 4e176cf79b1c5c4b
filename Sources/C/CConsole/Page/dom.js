// Builds and updates elements. Strings only ever become text nodes, so stored data cannot turn into markup.

const svgTags = new Set(["svg", "path", "rect"]);

/** Makes an element from "tag.class.class", optional attributes, and children; false and null are left out. */
export function h(selector, ...children) {
  const [tag, ...classes] = selector.split(".");
  const element = svgTags.has(tag)
    ? document.createElementNS("http://www.w3.org/2000/svg", tag)
    : document.createElement(tag);
  if (classes.length) element.setAttribute("class", classes.join(" "));
  const attributes = children[0]?.constructor === Object ? children.shift() : {};
  for (const [name, value] of Object.entries(attributes)) {
    if (typeof value === "function") element[name] = value;
    else if (isPresent(value)) element.setAttribute(name, value === true ? "" : value);
  }
  element.append(...present(children));
  return element;
}

const isPresent = (value) => value !== false && value !== null && value !== undefined;
const present = (children) => children.flat(Infinity).filter(isPresent);

/** Gives `parent` these children, but keeps the elements that are there, and with them the focus and the selection. */
export function patch(parent, ...children) {
  const wanted = present(children).map((child) => (child instanceof Node ? child : new Text(child)));
  const existing = [...parent.childNodes];
  wanted.forEach((next, index) => {
    const old = existing[index];
    if (!old) parent.append(next);
    else if (old.nodeName !== next.nodeName) old.replaceWith(next);
    else if (old instanceof Text) old.data === next.data || (old.data = next.data);
    else {
      for (const name of old.getAttributeNames()) next.hasAttribute(name) || old.removeAttribute(name);
      for (const { name, value } of next.attributes) old.getAttribute(name) === value || old.setAttribute(name, value);
      old.onclick = next.onclick;
      patch(old, [...next.childNodes]);
    }
  });
  for (const surplus of existing.slice(wanted.length)) surplus.remove();
}

export const button = (label, onclick, kind = "plain", attributes = {}) =>
  h(`button.${kind}`, { type: "button", onclick, ...attributes }, label);

/** Buttons of which one is pressed; `options` are pairs of a value and its label. */
export const choices = (label, options, chosen, onChoice) =>
  h("div.choices", { role: "group", "aria-label": label },
    options.map(([value, text]) => button(text, () => onChoice(value), "choice", { "aria-pressed": String(value === chosen) })));

/** A row of a list of facts; `before` precedes the value. */
export const factRow = (label, value, before) => h("div", h("dt", label), h("dd", before, h("span", value)));

/** Sets the commands that a message quotes as code. */
export const withCode = (text) => text.split(/'(kv(?:ctl|node) [^']*)'/).map((part, index) => (index % 2 ? h("code", part) : part));

export const unseen = (text) => h("span.unseen", text);

/** A table that scrolls sideways on a narrow screen; a heading is a text, or a pair of a text and a class. */
export function table(label, headings, rows) {
  const columns = headings.map((heading) => [heading].flat());
  const cell = (tag, index) => [tag, columns[index][1]].filter(Boolean).join(".");
  return h("div.scroll", { role: "group", "aria-label": label, tabindex: 0 },
    h("table",
      h("thead", h("tr", columns.map(([text], index) => h(cell("th", index), { scope: "col" }, text)))),
      h("tbody", rows.map((row) => h("tr", row.map((content, index) => h(cell("td", index), content)))))));
}

/** A card with a heading, an optional note or control next to it, and content. */
export const card = (title, aside, ...content) =>
  h("section.card", h("div.card-head", h("h2", title), h("div.aside", aside)), content);

export const problem = (error) => h("p.notice.bad", { role: "alert" }, error.message);

/** Has a screen reader say something. */
export function announce(text) {
  document.getElementById("announcements").textContent = text;
}

/** A labelled menu; `options` are pairs of a value and its label. */
export function menu(label, options, onchange) {
  const select = h("select", { onchange }, options.map(([value, text]) => h("option", { value }, text)));
  return { select, element: h("label.field", h("span", label), select) };
}

/** A choice among the 16 databases of Redis. */
export const databaseChoice = (onchange) => menu("Database", Array.from({ length: 16 }, (_, number) => [number, number]), onchange);
