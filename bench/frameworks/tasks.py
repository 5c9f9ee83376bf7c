"""
The Celery application of the benchmark. The variable BROKER has the URL of its broker and result backend.

As a program, this file is the producer. It prints a line when the worker has answered, and waits for a line of input.
Then it runs the tasks, and prints the seconds that they took.
"""
import os
import sys
import time

from celery import Celery

BATCH = 100
TIMEOUT_SECONDS = 120

app = Celery('tasks', broker=os.environ['BROKER'], backend=os.environ['BROKER'])


@app.task(name='echo')
def echo(number, text):
    return number


def run(count, text):
    for first in range(0, count, BATCH):
        numbers = range(first, min(first + BATCH, count))
        results = [echo.delay(number, text) for number in numbers]
        for number, result in zip(numbers, results):
            if result.get(timeout=TIMEOUT_SECONDS) != number:
                sys.exit(f'task {number} has the result {result.result}')


if __name__ == '__main__':
    count, size = map(int, sys.argv[1:])
    run(1, '')
    print('ready', flush=True)
    input()
    start = time.perf_counter()
    run(count, 'x' * size)
    print(time.perf_counter() - start, flush=True)
