<?php
// Give the PHP applications the journal and the loop that sends jobs. harness.py describes both.

function note(string $event, int $job, string $detail = ''): void
{
    $detail = substr(preg_replace('/\s+/', ' ', $detail), 0, 300);
    file_put_contents(getenv('APP_JOURNAL'), "$event $job $detail\n", FILE_APPEND);
}

function produce(callable $send): void
{
    for ($job = 0;; $job++) {
        note('sent', $job);
        try {
            $send($job);
            note('acknowledged', $job);
        } catch (RedisException $error) {
            note('error', $job, "RedisException: {$error->getMessage()}");
        }
        if (($job + 1) % (int) getenv('APP_ROUND_JOBS') === 0) {
            usleep((int) (1e6 * (float) getenv('APP_ROUND_SECONDS')));
        }
    }
}
