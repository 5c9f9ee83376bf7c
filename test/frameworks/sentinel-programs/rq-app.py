# RQ with a connection that redis-py's Sentinel provides.
import json, os, signal, subprocess, sys, time
from redis import ConnectionError, Sentinel
from rq import Queue, Worker

sentinel = Sentinel([('127.0.0.1', int(port)) for port in os.environ['SENTINELS'].split(',')], min_other_sentinels=2)
connection = sentinel.master_for('mymaster', db=2)
queue = Queue('squares', connection=connection)


# RQ repeats no call whose connection has closed, and its worker then ends unless it was idle.
def retried(call):
    for _ in range(120):
        try:
            return call()
        except ConnectionError:
            time.sleep(0.5)
    return call()


if sys.argv[1:]:
    for _ in range(10):
        retried(lambda: Worker([queue], connection=connection).work(logging_level='CRITICAL'))
    sys.exit(1)

worker = subprocess.Popen([sys.executable, __file__, 'worker'], start_new_session=True, stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL)
try:
    for line in sys.stdin:
        jobs = [retried(lambda: queue.enqueue('operator.mul', n, n)) for n in json.loads(line)]
        while not retried(lambda: all(job.is_finished for job in jobs)):
            time.sleep(0.1)
        print(json.dumps([retried(job.return_value) for job in jobs]), flush=True)
finally:
    os.killpg(worker.pid, signal.SIGKILL)
