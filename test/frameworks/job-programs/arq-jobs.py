# Three arq workers compete for 400 jobs. Each claims a job under WATCH of a key that exists only while the job runs. A worker
# that claims a finished job finds no payload, and replaces the job's result with a failure.
import asyncio, os, subprocess, sys
from arq import Worker, create_pool
from arq.connections import RedisSettings
from redis.asyncio.client import Pipeline

JOBS, LATE_CLAIMS = 400, 5
settings = RedisSettings.from_dsn(os.environ['REDIS'])


async def square(context, number):
    await context['redis'].rpush('arq-runs', number)
    return number * number


async def delay_claims():
    """Holds back the EXEC of this worker's first claims, until another worker has finished the job."""
    pool, execute, left = await create_pool(settings), Pipeline.execute, LATE_CLAIMS

    async def execute_late(pipeline):
        nonlocal left
        if pipeline.watching and left > 0:
            left -= 1
            (_, key, *_), _ = pipeline.command_stack[0]
            while not await pool.exists(key.replace('in-progress', 'result')):
                pass
        return await execute(pipeline)

    Pipeline.execute = execute_late


async def work():
    if sys.argv[1] == 'slow':
        await delay_claims()
    await Worker([square], redis_settings=settings, burst=True, poll_delay=0.01).main()


async def main():
    pool = await create_pool(settings)
    workers = [subprocess.Popen([sys.executable, __file__, kind], stdin=subprocess.PIPE, stdout=subprocess.PIPE) for kind in ('slow', 'fast', 'fast')]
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
