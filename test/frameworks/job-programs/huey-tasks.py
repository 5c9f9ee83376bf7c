# A huey consumer runs plain tasks, a pipeline, a scheduled task, and one that fails once and is retried.
import os, subprocess, sys
from huey import RedisHuey

huey = RedisHuey('shop', url=os.environ['REDIS'])


@huey.task()
def add(a, b):
    return a + b


@huey.task(retries=1, context=True)
def flaky(task):
    if task.retries > 0:
        raise ValueError('not yet')
    return 'second attempt'


if sys.argv[1:]:
    sys.exit(huey.create_consumer(workers=2, periodic=False).run())
consumer = subprocess.Popen([sys.executable, __file__, 'consumer'], stderr=subprocess.DEVNULL)
try:
    retried = flaky()
    results = [add(n, n) for n in range(10)] + [add.schedule((1, 2), delay=1)]
    got = [result.get(blocking=True) for result in results]
    assert got == [2 * n for n in range(10)] + [3], f'the results are {got}'
    assert huey.enqueue(add.s(1, 2).then(add, 10)).get(blocking=True) == [3, 13], 'the pipeline has other results'
    assert retried.get(blocking=True) == 'second attempt', 'the task was not retried'
    assert (huey.pending_count(), huey.scheduled_count()) == (0, 0), 'tasks are left'
finally:
    consumer.kill()
print('passed')
