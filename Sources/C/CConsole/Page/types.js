// The Redis commands that read and change each type of collection.
//
// An element is an array with one word for each of `columns`. `page` gives the command for the page at a cursor, and `read`
// turns its reply into elements and the next cursor. `fields` are the labels in the form for a new element, and
// `editable` is the column that `edit` changes. A search ignores the columns before `firstSearched`.

import { brief } from "./words.js";

const pairs = (flat) => Array.from({ length: flat.length / 2 }, (_, index) => flat.slice(2 * index, 2 * index + 2));
const scanned = (cursor, elements) => ({ elements, next: cursor === "0" ? undefined : cursor });

/** Ranges ask for one element more than a page has, to learn whether another page follows. */
const ranged = (elements, size, next) => ({ elements: elements.slice(0, size), next: elements.length > size ? next : undefined });

export const collections = {
  hash: {
    label: "hash", unit: ["field"], columns: ["Field", "Value"], fields: ["Field", "Value"], editable: 1, length: "HLEN",
    page: (key, size, cursor = "0") => ["HSCAN", key, cursor, "COUNT", `${size}`],
    read: ([cursor, flat]) => scanned(cursor, pairs(flat)),
    add: (key, [field, value]) => [["HSET", key, field, value]],
    async edit(key, [field], value, ask) {
      // HSET would remove the field's own expiry.
      const [{ number: expiry }] = await ask(["HPEXPIRETIME", key, "FIELDS", "1", field]);
      return [["HSET", key, field, value], ...(Number(expiry) > 0 ? [["HPEXPIREAT", key, expiry, "FIELDS", "1", field]] : [])];
    },
    remove: (key, [field]) => [["HDEL", key, field]],
  },
  list: {
    label: "list", unit: ["element"], columns: ["Index", "Element"], fields: ["Element"], editable: 1, firstSearched: 1, length: "LLEN",
    page: (key, size, start = 0) => ["LRANGE", key, `${start}`, `${start + size}`],
    read: (reply, size, start = 0) => ranged(reply.map((word, index) => [`${start + index}`, word]), size, start + size),
    add: (key, [element]) => [["RPUSH", key, element]],
    edit: (key, [index], element) => [["LSET", key, index, element]],
    remove(key, [index]) {
      // Redis removes only by value, so the element first gets a value that no other has.
      const marker = `removed ${crypto.getRandomValues(new Uint32Array(4)).join("")}`;
      return [["LSET", key, index, marker], ["LREM", key, "1", marker]];
    },
  },
  set: {
    label: "set", unit: ["member"], columns: ["Member"], fields: ["Member"], length: "SCARD",
    page: (key, size, cursor = "0") => ["SSCAN", key, cursor, "COUNT", `${size}`],
    read: ([cursor, members]) => scanned(cursor, members.map((member) => [member])),
    add: (key, [member]) => [["SADD", key, member]],
    remove: (key, [member]) => [["SREM", key, member]],
  },
  zset: {
    label: "sorted set", unit: ["member"], columns: ["Member", "Score"], fields: ["Member", "Score"], editable: 1, length: "ZCARD",
    page: (key, size, start = 0) => ["ZRANGE", key, `${start}`, `${start + size}`, "WITHSCORES"],
    read: (reply, size, start = 0) => ranged(reply.map(([member, score]) => [member, score.number]), size, start + size),
    // Ranks shift while scores change, so a search by rank could miss a member.
    searching: {
      page: (key, size, cursor = "0") => ["ZSCAN", key, cursor, "COUNT", `${size}`],
      read: ([cursor, flat]) => scanned(cursor, pairs(flat).map(([member, score]) => [member, score.number ?? score])),
    },
    add: (key, [member, score]) => [["ZADD", key, score, member]],
    edit: (key, [member], score) => [["ZADD", key, score, member]],
    remove: (key, [member]) => [["ZREM", key, member]],
  },
  stream: {
    label: "stream", unit: ["entry", "entries"], columns: ["ID, newest first", "Fields"], fields: ["Field", "Value"], length: "XLEN",
    page: (key, size, end = "+") => ["XREVRANGE", key, end, "-", "COUNT", `${size + 1}`],
    read: (reply, size) => ranged(reply.map(([id, flat]) => [id, entryText(flat)]), size, reply[size]?.[0]),
    add: (key, [field, value]) => [["XADD", key, "*", field, value]],
    remove: (key, [id]) => [["XDEL", key, id]],
  },
};

const entryText = (flat) => pairs(flat).map(([field, value]) => `${brief(field)}: ${brief(value, Infinity)}`).join("\n");

export const typeNames = ["string", ...Object.keys(collections)];
export const typeLabel = (type) => collections[type]?.label ?? type;
