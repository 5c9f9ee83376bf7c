# With late acknowledgements, a Celery task must run again if its process is killed while it runs.
# First only the pool's process dies. Then the whole worker does, and a new one takes over after the visibility timeout.
import os, signal, subprocess, sys, time, uuid, redis
from celery import Celery, chord
url, name = os.environ['REDIS'], os.environ.setdefault('RUN', f'celery{uuid.uuid4().hex}')
app = Celery(name, broker=f'{url}/0', backend=f'{url}/1')
app.conf.update(task_acks_late=True, task_reject_on_worker_lost=True, worker_prefetch_multiplier=1, result_expires=120,
                worker_enable_remote_control=False, broker_transport_options={'visibility_timeout': 2, 'global_keyprefix': name})
r = redis.Redis.from_url(f'{url}/0', socket_timeout=None)


@app.task(name='work')
def work(label, hangs):
    runs = r.incr(f'{name}:runs:{label}')
    if hangs and runs == 1:
        r.rpush(f'{name}:pids', os.getpid())
        time.sleep(60)
    return [label, runs]


@app.task(name='collect')
def collect(results):
    return results


def start():
    workers.append(subprocess.Popen([sys.executable, __file__, 'worker'], start_new_session=True, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL))


if sys.argv[1:]:
    sys.exit(app.worker_main(['worker', '-c1', '-n', f'{name}{os.getpid()}', '-l', 'critical']))
workers = []
try:
    start()
    result = work.delay('child', True)
    os.kill(int(r.blpop(f'{name}:pids')[1]), signal.SIGKILL)
    assert result.get() == ['child', 2], f'after the death of the process: {result.result}'
    result = chord([work.s('before', False), work.s('whole', True), work.s('after', False)])(collect.s())
    r.blpop(f'{name}:pids')
    os.killpg(workers.pop().pid, signal.SIGKILL)
    # A new worker looks for expired tasks at its start, and then only rarely.
    while r.zcount(f'{name}unacked_index', time.time() - 2, '+inf'):
        time.sleep(0.1)
    start()
    got = dict(result.get())
    assert list(got) == ['before', 'whole', 'after'] and got['whole'] >= 2, f'after the death of the worker: {got}'
finally:
    for each in workers:
        os.killpg(each.pid, signal.SIGKILL)
    for key in r.scan_iter(f'{name}*'):
        r.delete(key)
print('passed')
