<?php
// Laravel's queue on phpredis: a worker with a retry, 30,000 jobs that are due together, and a bulk() that is too large.
require 'Illuminate/autoload.php';

use Illuminate\Container\Container;
use Illuminate\Contracts\Debug\ExceptionHandler;
use Illuminate\Events\Dispatcher;
use Illuminate\Queue\{Capsule\Manager, Worker, WorkerOptions};
use Illuminate\Redis\RedisManager;

const DUE_JOBS = 30000;

class Mail
{
    public static array $sent = [];

    public function fire($job, $name)
    {
        if ($name === 'flaky' && $job->attempts() === 1) throw new RuntimeException('not yet');
        self::$sent[] = $name;
        $job->delete();
    }
}

class ErrorLog implements ExceptionHandler
{
    public array $messages = [];

    public function report(Throwable $error) { $this->messages[] = $error->getMessage(); }
    public function shouldReport(Throwable $error) { return true; }
    public function render($request, Throwable $error) {}
    public function renderForConsole($output, Throwable $error) {}
}

function expect($actual, $expected, string $what)
{
    if ($actual !== $expected) throw new Exception("$what: " . json_encode($actual));
}

$app = new Container();
$app['events'] = $events = new Dispatcher($app);
$app->instance(Illuminate\Contracts\Events\Dispatcher::class, $events);
$app['redis'] = new RedisManager($app, 'phpredis', ['default' => ['url' => getenv('REDIS')]]);
$manager = new Manager($app);
$manager->addConnection(['driver' => 'redis', 'connection' => 'default', 'queue' => 'default', 'retry_after' => 600]);
$queue = $manager->getConnection();
$errors = new ErrorLog();
$worker = new Worker($manager->getQueueManager(), $events, $errors, fn () => false);
$work = fn (string $name) => $worker->runNextJob('default', $name, new WorkerOptions(sleep: 0, maxTries: 2));

$queue->push(Mail::class, 'flaky', 'mail');
$queue->bulk([Mail::class, Mail::class], 'plain', 'mail');
for ($run = 0; $run < 4; $run++) $work('mail');
expect(Mail::$sent, ['plain', 'plain', 'flaky'], 'the jobs that ran');
expect($queue->size('mail'), 0, 'the jobs that are left');

// Before each pop, one script moves all due jobs to the queue.
$text = str_repeat('x', 700);
for ($job = 0; $job < DUE_JOBS; $job += 1000) {
    $app['redis']->pipeline(function () use ($queue, $text) {
        for ($i = 0; $i < 1000; $i++) $queue->later(0, Mail::class, $text, 'newsletter');
    });
}
$work('newsletter');
expect($errors->messages, ['not yet'], "the worker's errors");
expect(count(Mail::$sent), 4, 'the number of jobs that ran');
expect($app['redis']->llen('queues:newsletter'), DUE_JOBS - 1, 'the jobs that are ready');

// bulk() ignores the result of its transaction, so only an exception tells the caller that nothing was stored.
try {
    $queue->bulk(array_fill(0, 20000, Mail::class), str_repeat('x', 1000), 'import');
    $refusal = 'none';
} catch (RedisException $error) {
    $refusal = $error->getMessage();
}
expect(preg_match('/^(REFUSED|OOM) .*transaction/', $refusal), 1, "the refusal of bulk() is '$refusal'");
// After an exception within MULTI, phpredis has unread replies on its connection.
$app['redis']->purge();
expect($queue->size('import'), 0, 'the jobs that the refused bulk() has stored');
echo "passed\n";
