<?php
// Run a queue with phpredis, which leaves it to the application to ask a sentinel. harness.py describes the journal.

require __DIR__ . '/journal.php';

function sentinel(string $host, int $port): RedisSentinel
{
    return version_compare(phpversion('redis'), '6', '<')
        ? new RedisSentinel($host, $port, 2, null, 0, 2)
        : new RedisSentinel(['host' => $host, 'port' => $port, 'connectTimeout' => 2, 'readTimeout' => 2]);
}

function connectToMaster(): Redis
{
    $url = parse_url(getenv('APP_URL'));
    foreach (explode(',', getenv('APP_SENTINELS')) as $address) {
        [$host, $port] = explode(':', $address);
        try {
            if ($master = sentinel($host, (int) $port)->getMasterAddrByName($url['host'])) {
                $redis = new Redis();
                $redis->connect($master[0], (int) $master[1], 2, null, 0, 5);
                $redis->select((int) substr($url['path'], 1));
                return $redis;
            }
        } catch (RedisException $error) {
            echo "$address: {$error->getMessage()}\n";
        }
    }
    throw new RedisException('no sentinel names a master');
}

// Runs commands on the master. After a failure, the next call asks the sentinels again.
function onMaster(callable $commands): void
{
    static $redis = null;
    try {
        $commands($redis ??= connectToMaster());
    } catch (RedisException $error) {
        $redis = null;
        throw $error;
    }
}

while (($argv[1] ?? '') === 'worker') {
    try {
        onMaster(function (Redis $redis) {
            $job = $redis->lIndex('taken', 0);
            $job = $job === false ? $redis->brpoplpush('queue', 'taken', 1) : $job;
            if (is_string($job)) {
                note('done', (int) $job);
                $redis->lRem('taken', $job, 1);
            }
        });
    } catch (RedisException $error) {
        echo "{$error->getMessage()}\n";
        usleep(100_000);
    }
}

produce(fn (int $job) => onMaster(fn (Redis $redis) => $redis->lPush('queue', $job) or throw new RedisException($redis->getLastError())));
