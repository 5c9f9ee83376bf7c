# A Celery application has its broker in database 0 and its results in database 1, with late acknowledgements.
# A task that retries, a chain, a group and a chord must give their results, and no task may stay unacknowledged.
import os, signal, subprocess, sys, time, uuid, redis
from celery import Celery, chain, chord, group
url, name = os.environ['REDIS'], os.environ.setdefault('RUN', f'celery{uuid.uuid4().hex}')
app = Celery(name, broker=f'{url}/0', backend=f'{url}/1')
app.conf.update(task_acks_late=True, task_reject_on_worker_lost=True, worker_prefetch_multiplier=1,
                task_default_queue=name, result_expires=120, worker_enable_remote_control=False)


@app.task(name='add')
def add(a, b):
    return a + b


@app.task(name='total')
def total(numbers):
    return sum(numbers)


@app.task(name='flaky', bind=True, max_retries=3)
def flaky(task, failures):
    if task.request.retries < failures:
        raise task.retry(exc=ValueError('not yet'), countdown=0.2)
    return task.request.retries


if sys.argv[1:]:
    sys.exit(app.worker_main(['worker', '-c2', '-n', name, '-l', 'critical']))
worker = subprocess.Popen([sys.executable, __file__, 'worker'], start_new_session=True, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
try:
    got = [flaky.delay(2).get(), repr(flaky.delay(9).get(propagate=False)),
           chain(add.s(1, 2), add.s(10), add.s(100))().get(),
           group(add.s(n, n) for n in range(20))().get(),
           chord(add.s(n, 1) for n in range(50))(total.s()).get()]
    expected = [2, "ValueError('not yet')", 113, [2 * n for n in range(20)], 1275]
    assert got == expected, f'the results are {got}'
    broker = redis.Redis.from_url(f'{url}/0')
    while broker.llen(name) or any(name.encode() in each for each in broker.hgetall('unacked').values()):
        time.sleep(0.1)
finally:
    os.killpg(worker.pid, signal.SIGKILL)
    redis.Redis.from_url(f'{url}/0').delete(name, f'_kombu.binding.{name}')
print('passed')
