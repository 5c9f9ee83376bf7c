# `before` leaves tasks of two priorities and a chord in Redis. `after` runs them, and checks their order and results.
import os, subprocess, sys, redis
from celery import Celery, chord
url = os.environ['REDIS']
app = Celery('move', broker=f'{url}/3', backend=f'{url}/15')
app.conf.update(worker_enable_remote_control=False)
r = redis.Redis.from_url(f'{url}/3', decode_responses=True)
urgent, later = [f'urgent {n}' for n in range(100)], [f'later {n}' for n in range(100)]


@app.task(name='work')
def work(label):
    r.rpush('runs', label)
    return label


@app.task(name='collect')
def collect(results):
    return results


if sys.argv[1] == 'worker':
    sys.exit(app.worker_main(['worker', '--pool', 'solo', '--prefetch-multiplier', '1', '-l', 'critical']))
if sys.argv[1] == 'before':
    for label in later:
        work.apply_async([label], priority=9, task_id=label)
    chord(work.s(label) for label in urgent)(collect.s().set(task_id='chord'))
else:
    worker = subprocess.Popen([sys.executable, __file__, 'worker'], stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    try:
        assert app.AsyncResult('chord').get() == urgent
        assert app.AsyncResult(later[-1]).get() == later[-1]
        assert (runs := r.lrange('runs', 0, -1)) == urgent + later, f'the tasks ran {runs}'
    finally:
        worker.kill()
print('passed')
