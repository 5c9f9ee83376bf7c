# An RQ worker runs plain jobs, one that depends on another, a scheduled one, and one that fails and is retried.
import os, subprocess, sys, time
from datetime import timedelta
from redis import Redis
from rq import Queue, Retry, Worker

connection = Redis.from_url(os.environ['REDIS'])
queue = Queue('reports', connection=connection)
if sys.argv[1:]:
    sys.exit(not Worker([queue], connection=connection).work(with_scheduler=True, logging_level='CRITICAL'))

squares = [queue.enqueue('math.pow', n, 2) for n in range(10)]
dependent = queue.enqueue('math.sqrt', 49, depends_on=squares[-1])
scheduled = queue.enqueue_in(timedelta(seconds=1), 'math.floor', 2.5)
failing = queue.enqueue('math.sqrt', -1, retry=Retry(max=2))
worker = subprocess.Popen([sys.executable, __file__, 'worker'], start_new_session=True, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
try:
    jobs = [*squares, dependent, scheduled]
    while not (all(job.is_finished for job in jobs) and failing.is_failed):
        time.sleep(0.1)
    results = [job.return_value() for job in jobs]
    assert results == [n * n for n in range(10)] + [7, 2], f'the results are {results}'
    assert queue.failed_job_registry.get_job_ids() == [failing.id], 'the failed job is not listed'
    assert queue.fetch_job(failing.id).retries_left == 0, 'the failed job was not retried'
finally:
    os.killpg(worker.pid, 9)
print('passed')
