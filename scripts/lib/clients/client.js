// The node-redis program of scripts/check-clients. Its arguments are the ports of a single Redis and a Redis Cluster.
"use strict";

const assert = require("assert/strict");
const { commandOptions, createClient, createCluster, WatchError } = require("redis");

const [single, seed] = process.argv.slice(2).map((port) => ({ url: `redis://127.0.0.1:${port}` }));

async function connected(client) {
  await client.connect();
  return client;
}

async function useData(redis) {
  assert.deepEqual(await redis.multi().set("{k}n", 1).incr("{k}n").exec(), ["OK", 2]);
  const popped = redis.blPop(commandOptions({ isolated: true }), "jobs", 30);
  await redis.rPush("jobs", "one");
  assert.deepEqual(await popped, { key: "jobs", element: "one" });

  await redis.xGroupCreate("events", "workers", "$", { MKSTREAM: true });
  const id = await redis.xAdd("events", "*", { kind: "login" });
  const [stream] = await redis.xReadGroup("workers", "first", { key: "events", id: ">" });
  assert.deepEqual(stream.messages.map((entry) => entry.id), [id]);
  assert.equal(await redis.xAck("events", "workers", id), 1);
}

async function useSingleServer() {
  const [redis, other] = await Promise.all([0, 1].map(() => connected(createClient({ ...single, database: 2 }))));
  await useData(redis);
  await assert.rejects(redis.clusterSlots(), /cluster support disabled/);
  await redis.watch(["a", "b"]);
  await other.mSet({ a: "1", b: "2" });
  await assert.rejects(redis.multi().incr("a").exec(), WatchError);
}

async function useCluster() {
  const cluster = await connected(createCluster({ rootNodes: [seed] }));
  await useData(cluster);
  const masters = cluster.getMasters().map((master) => master.client);

  const names = Array.from({ length: 40 }, (_, number) => `order:${number}`);
  await Promise.all(names.map((name) => cluster.set(name, "open")));
  const scanned = new Set();
  for (const master of masters) {
    for await (const name of master.scanIterator({ MATCH: "order:*", COUNT: 7 })) scanned.add(name);
  }
  assert.deepEqual([...scanned].sort(), names.sort());

  // Socket.IO's adapter adds up the subscribers, and then waits for that many answers.
  const subscriber = await connected(masters[0].duplicate());
  let hear;
  const heard = new Promise((resolve) => (hear = resolve));
  await subscriber.subscribe("requests", hear);
  const counts = await Promise.all(masters.map((master) => master.pubSubNumSub("requests")));
  assert.equal(counts.reduce((sum, count) => sum + count.requests, 0), 1);
  await masters.at(-1).publish("requests", "hello");
  assert.equal(await heard, "hello");
}

useSingleServer().then(useCluster).then(() => process.exit(0));
