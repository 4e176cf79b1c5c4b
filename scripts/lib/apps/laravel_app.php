<?php
// Run jobs through Laravel's queue. Every third job is delayed. harness.py describes the journal.

require 'Illuminate/Queue/autoload.php';
require 'Illuminate/Events/autoload.php';
require __DIR__ . '/journal.php';

use Illuminate\Contracts\Debug\ExceptionHandler;
use Illuminate\Events\Dispatcher;
use Illuminate\Queue\{Capsule\Manager, Worker, WorkerOptions};
use Illuminate\Redis\RedisManager;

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
produce(function (int $job) use ($queue) {
    // On a busy machine, the worker would fall further and further behind.
    while ($queue->size() > 4 * (int) getenv('APP_ROUND_JOBS')) {
        usleep(200_000);
    }
    $job % 3 === 2 ? $queue->later(1, 'NoteJob', ['job' => $job]) : $queue->push('NoteJob', ['job' => $job]);
});
