// Lists the keys of one database through GET /v1/kv. Unlike a cursor of SCAN, a key stays valid as the start of a page.

import { request } from "./api.js";
import { bytesOf, percentEncoded, wordOf } from "./words.js";

const pageKeys = 50;

// That route shows the keys of the databases 1 to 15 behind a prefix. docs/formats/tablet-rows.md
const reserved = [0xff, ...bytesOf("kv:db:"), 0xff];
const afterReserved = [0xff, ...bytesOf("kv:db;")];

function databasePrefix(database) {
  if (database === 0) return [];
  let crc = 0;
  for (const byte of [...reserved, database]) {
    crc ^= byte << 8;
    for (let bit = 0; bit < 8; bit++) crc = ((crc << 1) ^ (crc & 0x8000 ? 0x1021 : 0)) & 0xffff;
  }
  return [...reserved, database, crc >> 8, crc & 0xff];
}

/** The names and types of a page of keys, and `next`, the start of the following page if there is one. */
export async function listKeys(database, prefix, start = []) {
  const hidden = databasePrefix(database);
  const selection = `keys_only&limit=${pageKeys + 1}&prefix=${percentEncoded([...hidden, ...bytesOf(prefix)])}`;
  const read = async (from) => {
    const { items, hasMore } = await request(`v1/kv?${selection}&start=${percentEncoded(from)}`);
    return { hasMore, rows: items.map(({ key, type = "string" }) => ({ stored: bytesOf({ base64: key }), type })) };
  };
  let { rows, hasMore } = await read(start);
  const foreign = database === 0 ? rows.findIndex((row) => reserved.every((byte, index) => row.stored[index] === byte)) : -1;
  if (foreign >= 0) {
    const rest = await read(afterReserved);
    [rows, hasMore] = [[...rows.slice(0, foreign), ...rest.rows], rest.hasMore];
  }
  const shown = rows.slice(0, pageKeys);
  return {
    keys: shown.map(({ stored, type }) => ({ name: wordOf(stored.subarray(hidden.length)), type })),
    next: shown.length && (hasMore || rows.length > pageKeys) ? [...shown.at(-1).stored, 0] : undefined,
  };
}
