# A Celery application sends tasks with priorities, whose lists have control characters in their names.
# They must run by priority. The worker must answer a ping, skip a revoked task, and keep a countdown.
import os, signal, subprocess, sys, time, uuid, redis
from celery import Celery
url, name = os.environ['REDIS'], os.environ.setdefault('RUN', f'celery{uuid.uuid4().hex}')
app = Celery(name, broker=f'{url}/0', backend=f'{url}/1')
app.conf.update(task_acks_late=True, task_reject_on_worker_lost=True, worker_prefetch_multiplier=1, result_expires=120,
                task_default_queue=name, control_exchange=name)
r = redis.Redis.from_url(f'{url}/0')


@app.task(name='now')
def now():
    return time.time()


if sys.argv[1:]:
    sys.exit(app.worker_main(['worker', '-c1', '-n', f'one@{name}', '-l', 'critical', '--without-gossip']))
sent = {priority: now.apply_async(priority=priority) for priority in (9, 3, 6, 0)}
assert r.llen(f'{name}\x06\x169') == 1, 'the list for priority 9 does not hold its task'
worker = subprocess.Popen([sys.executable, __file__, 'worker'], start_new_session=True, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
try:
    order = sorted(sent, key=lambda priority: sent[priority].get())
    assert order == [0, 3, 6, 9], f'the priorities ran in the order {order}'
    pong = app.control.ping(timeout=3600, limit=1)
    assert pong == [{f'one@{name}': {'ok': 'pong'}}], f'the ping got {pong}'
    start = time.time()
    app.control.revoke(name, reply=True, timeout=3600, limit=1)
    revoked, later = now.apply_async(task_id=name), now.apply_async(countdown=2)
    assert later.get() >= start + 2, 'a task ran before its countdown had ended'
    revoked.get(propagate=False)
    assert revoked.state == 'REVOKED', f'the revoked task is {revoked.state}'
finally:
    os.killpg(worker.pid, signal.SIGKILL)
    for key in r.scan_iter(f'*{name}*'):
        r.delete(key)
print('passed')
