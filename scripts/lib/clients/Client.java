// The Jedis program of scripts/check-clients. Its arguments are the ports of a single Redis, a Redis Cluster and a
// sentinel, and the master's name.

import java.util.*;
import java.util.concurrent.*;
import java.util.function.Consumer;
import redis.clients.jedis.*;
import redis.clients.jedis.exceptions.JedisDataException;
import redis.clients.jedis.params.*;

public class Client {
    static final String HOST = "127.0.0.1";
    static final int SECONDS = 30;
    static final int KEYS = 40;
    static final String UNLOCK = "return redis.call('GET', KEYS[1]) == ARGV[1] and redis.call('DEL', KEYS[1]) or 0";

    public static void main(String[] arguments) throws Exception {
        var single = new HostAndPort(HOST, Integer.parseInt(arguments[0]));
        var seed = new HostAndPort(HOST, Integer.parseInt(arguments[1]));
        var sentinels = Set.of(new HostAndPort(HOST, Integer.parseInt(arguments[2])));
        try {
            for (var protocol : RedisProtocol.values()) {
                try (var redis = new JedisPooled(single, config(protocol))) { useData(redis); }
            }
            try (var redis = new Jedis(single, config(null))) { useSingleServer(redis); }
            try (var redis = new JedisSentineled(arguments[3], config(null), sentinels, config(null))) {
                useData(redis);
                try (var master = new Jedis(redis.getCurrentMaster(), config(null))) { waitForReplicas(master); }
            }
            try (var redis = new JedisCluster(Set.of(seed), config(null))) {
                useData(redis);
                addUpMasters(redis);
            }
        } catch (Throwable failure) {
            failure.printStackTrace();
            System.exit(1);
        }
        // The subscribers' threads are still listening.
        System.exit(0);
    }

    static JedisClientConfig config(RedisProtocol protocol) {
        return DefaultJedisClientConfig.builder().timeoutMillis(SECONDS * 1000).protocol(protocol).build();
    }

    static void expect(String what, Object found, Object wanted) {
        if (!Objects.equals(found, wanted)) throw new AssertionError(what + " is " + found + " instead of " + wanted);
    }

    static void useData(UnifiedJedis redis) throws Exception {
        redis.hset("user", Map.of("name", "Ada"));
        expect("a hash", redis.hgetAll("user"), Map.of("name", "Ada"));
        expect("a free lock", redis.set("lock", "mine", new SetParams().nx().px(60_000)), "OK");
        expect("a taken lock", redis.set("lock", "yours", new SetParams().nx().px(60_000)), null);
        expect("an unlock", redis.evalsha(redis.scriptLoad(UNLOCK, "lock"), List.of("lock"), List.of("mine")), 1L);
        var popped = CompletableFuture.supplyAsync(() -> redis.blpop(SECONDS, "jobs"));
        redis.rpush("jobs", "one");
        expect("a blocking pop", popped.get(), List.of("jobs", "one"));
        redis.del("user");
    }

    static void useSingleServer(Jedis redis) {
        try {
            throw new AssertionError("a single server describes a cluster: " + redis.clusterNodes());
        } catch (JedisDataException refusal) {
            expect("the refusal", refusal.getMessage(), "ERR This instance has cluster support disabled");
        }
        redis.select(1);
        redis.watch("a", "b");
        var transaction = redis.multi();
        transaction.mset("a", "1", "b", "2");
        transaction.incr("b");
        expect("a transaction across slots", transaction.exec(), List.of("OK", 3L));
    }

    /** Waits for all replicas that a master lists, as lock libraries do. */
    static void waitForReplicas(Jedis master) {
        int listed = Integer.parseInt(master.info("replication").replaceAll("(?s).*connected_slaves:(\\d+).*", "$1"));
        long deadline = System.nanoTime() + TimeUnit.SECONDS.toNanos(SECONDS);
        while (master.waitReplicas(listed, 1000) < listed) {
            if (System.nanoTime() > deadline) throw new AssertionError("WAIT never counts " + listed + " replicas");
        }
    }

    static void addUpMasters(JedisCluster redis) throws Exception {
        var masters = new HashSet<HostAndPort>();
        try (var any = new Jedis(redis.getConnectionFromSlot(0))) {
            for (var shard : any.clusterShards()) {
                for (var node : shard.getNodes()) {
                    if (node.getRole().equals("master") && !shard.getSlots().isEmpty()) {
                        masters.add(new HostAndPort(node.getIp(), node.getPort().intValue()));
                    }
                }
            }
        }
        var channel = "__keyevent@0__:expired";
        var events = new LinkedBlockingQueue<String>();
        var subscribed = new CountDownLatch(masters.size());
        onEach(masters, master -> master.configSet("notify-keyspace-events", "Ex"));
        for (var address : masters) {
            new Thread(() -> new Jedis(address, config(null)).subscribe(new JedisPubSub() {
                public void onSubscribe(String name, int count) { subscribed.countDown(); }
                public void onMessage(String name, String key) { events.add(key); }
            }, channel)).start();
        }
        expect("the subscription", subscribed.await(SECONDS, TimeUnit.SECONDS), true);

        try (var pipeline = redis.pipelined()) {
            for (int number = 0; number < KEYS; number++) pipeline.set("order:" + number, "open");
        }
        long[] sums = {0, 0};
        onEach(masters, master -> {
            sums[0] += master.dbSize();
            sums[1] += master.pubsubNumSub(channel).get(channel);
            waitForReplicas(master);
        });
        expect("the number of keys", sums[0], (long) KEYS);
        expect("the number of subscribers", sums[1], (long) masters.size());

        for (int number = 0; number < KEYS; number++) redis.pexpire("order:" + number, 50);
        var expired = new HashSet<String>();
        while (expired.size() < KEYS) {
            var key = Objects.requireNonNull(events.poll(SECONDS, TimeUnit.SECONDS), "an expiry is not reported");
            expect("the first report of " + key, expired.add(key), true);
        }
        expect("a further event", events.poll(200, TimeUnit.MILLISECONDS), null);
    }

    static void onEach(Set<HostAndPort> addresses, Consumer<Jedis> action) {
        for (var address : addresses) {
            try (var node = new Jedis(address, config(null))) { action.accept(node); }
        }
    }
}
