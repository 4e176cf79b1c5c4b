<?php
// Run jobs through Laravel's queue. Every third job is delayed. harness.py describes the journal.

require 'Illuminate/Queue/autoload.php';
require 'Illuminate/Events/autoload.php';

use Illuminate\Contracts\Debug\ExceptionHandler;
use Illuminate\Events\Dispatcher;
use Illuminate\Queue\{Capsule\Manager, Worker, WorkerOptions};
use Illuminate\Redis\RedisManager;

function note(string $event, int $job, string $detail = ''): void
{
    $detail = substr(preg_replace('/\s+/', ' ', $detail), 0, 300);
    file_put_contents(getenv('APP_JOURNAL'), "$event $job $detail\n", FILE_APPEND);
}

class NoteJob
{
    public function fire($handle, array $data): void
    {
        note('done', $data['job']);
        $handle->delete();
    }
}

class PrintingHandler implements ExceptionHandler
{
    public function report(Throwable $error) { echo "$error\n"; }
    public function shouldReport(Throwable $error) { return true; }
    public function render($request, Throwable $error) { throw $error; }
    public function renderForConsole($output, Throwable $error) { throw $error; }
}

$capsule = new Manager();
$container = $capsule->getContainer();
$container->instance('redis', new RedisManager($container, 'phpredis', ['default' => ['url' => getenv('APP_URL')]]));
// By default, an interrupted job returns to the queue after 90 s.
$capsule->addConnection(['driver' => 'redis', 'connection' => 'default', 'queue' => 'default', 'retry_after' => 8, 'block_for' => 1]);

if (($argv[1] ?? '') === 'worker') {
    $worker = new Worker($capsule->getQueueManager(), new Dispatcher($container), new PrintingHandler(), fn () => false);
    exit($worker->daemon('default', 'default', new WorkerOptions(sleep: 0, maxTries: 0)));
}

$queue = $capsule->getConnection();
$roundJobs = (int) getenv('APP_ROUND_JOBS');
for ($job = 0;; $job++) {
    note('sent', $job);
    try {
        // On a busy machine, the worker would fall further and further behind.
        while ($queue->size() > 4 * $roundJobs) {
            usleep(200_000);
        }
        $job % 3 === 2 ? $queue->later(1, 'NoteJob', ['job' => $job]) : $queue->push('NoteJob', ['job' => $job]);
        note('acknowledged', $job);
    } catch (RedisException $error) {
        note('error', $job, "RedisException: {$error->getMessage()}");
    }
    if (($job + 1) % $roundJobs === 0) {
        usleep((int) (1e6 * (float) getenv('APP_ROUND_SECONDS')));
    }
}
