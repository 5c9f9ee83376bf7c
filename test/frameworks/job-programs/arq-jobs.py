# Three arq workers compete for 400 jobs. Each claims a job under WATCH of a key that exists only while the job runs. A worker
# that claims a finished job finds no payload, and replaces the job's result with a failure.
import asyncio, os, subprocess, sys
from arq import Worker, create_pool
from arq.connections import RedisSettings

JOBS = 400
settings = RedisSettings.from_dsn(os.environ['REDIS'])


async def square(context, number):
    await context['redis'].rpush('arq-runs', number)
    return number * number


async def work():
    await Worker([square], redis_settings=settings, burst=True, poll_delay=0.01).main()


async def main():
    pool = await create_pool(settings)
    workers = [subprocess.Popen([sys.executable, __file__, 'worker'], stdin=subprocess.PIPE, stdout=subprocess.PIPE) for _ in range(3)]
    try:
        jobs = [await pool.enqueue_job('square', number) for number in range(JOBS)]
        for worker in workers:
            worker.stdout.readline()
        for worker in workers:
            worker.stdin.close()
        assert [worker.wait() for worker in workers] == [0, 0, 0], 'a worker has failed'
    finally:
        for worker in workers:
            worker.kill()
    results = [(await job.result_info()).result for job in jobs]
    wrong = {number: result for number, result in enumerate(results) if result != number * number}
    assert not wrong, f'{len(wrong)} results are wrong: {wrong}'
    assert sorted(map(int, await pool.lrange('arq-runs', 0, -1))) == list(range(JOBS)), 'a job has not run exactly once'
    print('passed')


if sys.argv[1:]:
    # The workers begin together, when their input ends.
    print('ready', flush=True)
    sys.stdin.read()
asyncio.run(work() if sys.argv[1:] else main())
