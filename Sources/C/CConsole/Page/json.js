// Indents JSON without parsing its values, so big numbers, escapes, repeated names and their order stay as they are.

import { h } from "./dom.js";

const token = /"(?:[^"\\]|\\.)*"|[{}[\],:]|[^\s"{}[\],:]+/g;
/** Deeper levels are not indented further, so the result's length stays proportional to the text's. */
const depthMax = 24;
/** More tokens than this get no colours, because each colour is an element. */
const colouredTokensMax = 8000;

/** Whether a word is a JSON object or array. */
export function isJSON(word) {
  if (typeof word !== "string" || !/^\s*[{[]/.test(word)) return false;
  try {
    JSON.parse(word);
    return true;
  } catch {
    return false;
  }
}

/** The tokens of valid JSON, each with the white space before it and its kind. */
function laidOut(text) {
  let depth = 0;
  return text.match(token).map((one, index, all) => {
    const before = all[index - 1];
    const [opened, closes] = [before === "{" || before === "[", one === "}" || one === "]"];
    depth += opened - closes;
    const startsLine = opened !== closes || before === ",";
    const space = startsLine ? `\n${"  ".repeat(Math.min(depth, depthMax))}` : before === ":" ? " " : "";
    const kind = all[index + 1] === ":" ? "name" : one[0] === '"' ? "text" : /^[-\w]/.test(one) && "literal";
    return { space, one, kind };
  });
}

export const indented = (text) => laidOut(text).map(({ space, one }) => space + one).join("");

/** The children of an element that shows the indented text. */
export function highlighted(text) {
  const tokens = laidOut(text);
  if (tokens.length > colouredTokensMax) return indented(text);
  return tokens.map(({ space, one, kind }) => (kind ? [space, h(`span.json-${kind}`, one)] : space + one));
}
