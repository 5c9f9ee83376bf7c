# Celery with sentinels for its broker and its results.
import json, os, signal, subprocess, sys
from celery import Celery

url = ';'.join(f'sentinel://127.0.0.1:{port}/1' for port in os.environ['SENTINELS'].split(','))
app = Celery('squares', broker=url, backend=url)
options = {'master_name': 'mymaster'}
app.conf.update(broker_transport_options=options, result_backend_transport_options=options, result_backend_always_retry=True)


@app.task(name='square')
def square(n):
    return n * n


if sys.argv[1:]:
    sys.exit(app.worker_main(['worker', '-c1', '-l', 'critical', '--without-mingle', '--without-gossip']))
worker = subprocess.Popen([sys.executable, __file__, 'worker'], start_new_session=True, stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
try:
    for line in sys.stdin:
        results = [square.delay(n) for n in json.loads(line)]
        print(json.dumps([result.get() for result in results]), flush=True)
finally:
    os.killpg(worker.pid, signal.SIGKILL)
