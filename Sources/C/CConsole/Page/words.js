// Keys and values are bytes. As in POST /v1/commands, a word is a string if it is valid UTF-8, and {base64} otherwise.

const encoder = new TextEncoder();
const decoder = () => new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });
const hex = (byte) => byte.toString(16).padStart(2, "0");
const namedEscapes = { "\n": "\\n", "\r": "\\r", "\t": "\\t", "\\": "\\\\" };

export const bytesOf = (word) =>
  typeof word === "string" ? encoder.encode(word) : Uint8Array.from(atob(word.base64), (one) => one.charCodeAt(0));

export const base64 = (bytes) => btoa(Array.from(bytes, (byte) => String.fromCharCode(byte)).join(""));

/** The text in these bytes, or null; with `isCut`, an incomplete last character is dropped. */
export function textOf(bytes, isCut = false) {
  try {
    return decoder().decode(bytes, { stream: isCut });
  } catch {
    return null;
  }
}

export const wordOf = (bytes) => textOf(bytes) ?? { base64: base64(bytes) };

/** The word in an answer's field, which is base64 and has a second field if it is also text. */
export const wordIn = (answer, field) => answer[`${field}Utf8`] ?? { base64: answer[field] };

export function startsWith(word, start) {
  const bytes = bytesOf(word);
  return bytesOf(start).every((byte, index) => bytes[index] === byte);
}

export const isSame = (one, other) => (one.base64 ? one.base64 === other.base64 : one === other);

/** Whether a text area shows this word, and gives it back unchanged. */
export const isPlain = (word) => typeof word === "string" && !/[^\P{Cc}\n\t]/u.test(word);

/** A word on one line; invisible characters, and those that reorder text, become escapes that `unescaped` reads. */
export function escaped(word) {
  const escape = (bytes) => Array.from(bytes, (byte) => `\\x${hex(byte)}`).join("");
  if (typeof word === "string") {
    return word.replace(/[\p{Cc}\p{Cf}\\]/gu, (one) => namedEscapes[one] ?? escape(encoder.encode(one)));
  }
  const shown = (byte) => (byte < 0x80 ? escaped(String.fromCharCode(byte)) : escape([byte]));
  return Array.from(bytesOf(word), shown).join("");
}

export function unescaped(text) {
  const parts = text.split(/(\\x[0-9a-fA-F]{2}|\\[nrt\\"])/).flatMap((part, index) => {
    if (index % 2 === 0) return [...encoder.encode(part)];
    return part[1] === "x" ? parseInt(part.slice(2), 16) : ({ n: 10, r: 13, t: 9 }[part[1]] ?? part.charCodeAt(1));
  });
  return wordOf(Uint8Array.from(parts));
}

/** The escaped beginning of a word. */
export function brief(word, lengthMax = 200) {
  const start = typeof word === "string" ? word.slice(0, lengthMax + 1) : { base64: word.base64.slice(0, 4 * lengthMax) };
  const text = escaped(start);
  return text.length > lengthMax ? `${text.slice(0, lengthMax)}…` : text;
}

/** Bytes for the query of a URL. */
export const percentEncoded = (bytes) => Array.from(bytes, (byte) => `%${hex(byte)}`).join("");

export function hexDump(bytes) {
  const lines = [];
  for (let offset = 0; offset < bytes.length; offset += 16) {
    const row = [...bytes.subarray(offset, offset + 16)];
    const letters = row.map((byte) => (byte >= 0x20 && byte < 0x7f ? String.fromCharCode(byte) : "."));
    lines.push(`${offset.toString(16).padStart(6, "0")}  ${row.map(hex).join(" ").padEnd(47)}  ${letters.join("")}`);
  }
  return lines.join("\n");
}

/** Splits a command as redis-cli does: double quotes take escapes, and single quotes take none. */
export function splitCommand(line) {
  const word = /\s*(?:"((?:[^"\\]|\\.)*)"|'([^']*)'|([^\s"']\S*))(?=\s|$)/y;
  const words = [];
  for (line = line.trimEnd(); word.lastIndex < line.length; ) {
    const found = word.exec(line);
    if (!found) throw new Error("A quote is not closed, or is not followed by a space. Nothing was run.");
    words.push(found[1] === undefined ? (found[2] ?? found[3]) : unescaped(found[1]));
  }
  return words;
}
