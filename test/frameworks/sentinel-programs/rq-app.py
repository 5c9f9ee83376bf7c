# RQ with a connection that redis-py's Sentinel provides.
import json, os, signal, subprocess, sys, time
from redis import Sentinel
from redis.backoff import ConstantBackoff
from redis.retry import Retry
from rq import Queue, Worker

sentinel = Sentinel([('127.0.0.1', int(port)) for port in os.environ['SENTINELS'].split(',')], min_other_sentinels=2)
connection = sentinel.master_for('mymaster', db=2, retry=Retry(ConstantBackoff(0.5), 60))
queue = Queue('squares', connection=connection)
if sys.argv[1:]:
    sys.exit(not Worker([queue], connection=connection).work(logging_level='CRITICAL'))

worker = subprocess.Popen([sys.executable, __file__, 'worker'], start_new_session=True, stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL)
try:
    for line in sys.stdin:
        jobs = [queue.enqueue('operator.mul', n, n) for n in json.loads(line)]
        while not all(job.is_finished for job in jobs):
            time.sleep(0.1)
        print(json.dumps([job.return_value() for job in jobs]), flush=True)
finally:
    os.killpg(worker.pid, signal.SIGKILL)
