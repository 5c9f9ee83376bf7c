"""
The two programs of the workload `python-calls`. The scheme of the URL chooses the client: pika or nats-py.

`serve URL NAME` echoes calls. `call URL NAME COUNT IN_FLIGHT SIZE` makes one call, and waits for a line of input. Then it
makes the calls, and prints the seconds that they took. Each prints a line when it is ready.
"""
import asyncio
import sys
import time
import warnings

import nats
import pika
from nats.aio.msg import Msg
from pika.adapters.blocking_connection import BlockingChannel
from pika.spec import Basic, BasicProperties

REPLIES = 'amq.rabbitmq.reply-to'
PREFETCH = 64
TIMEOUT_SECONDS = 30

# Its successor passes each message between threads, which takes CPU time from the servers.
warnings.filterwarnings('ignore', 'BlockingConnection is deprecated')


def serve_amqp(url: str, name: str) -> None:
    def echo(channel: BlockingChannel, delivery: Basic.Deliver, request: BasicProperties, body: bytes) -> None:
        channel.basic_publish('', request.reply_to, body, BasicProperties(correlation_id=request.correlation_id))
        channel.basic_ack(delivery.delivery_tag)

    channel = pika.BlockingConnection(pika.URLParameters(url)).channel()
    if not name.startswith('amq.'):
        channel.queue_declare(name, exclusive=True)
    channel.basic_qos(prefetch_count=PREFETCH)
    channel.basic_consume(name, echo)
    print('ready', flush=True)
    channel.start_consuming()


def call_amqp(url: str, name: str, count: int, in_flight: int, body: bytes) -> None:
    connection = pika.BlockingConnection(pika.URLParameters(url))
    channel = connection.channel()
    replies: list[bytes] = []
    channel.basic_consume(REPLIES, lambda _channel, _delivery, _properties, reply: replies.append(reply), auto_ack=True)

    def run(calls: int) -> None:
        sent = answered = 0
        while answered < calls:
            while sent < min(calls, answered + in_flight):
                channel.basic_publish('', name, body, BasicProperties(reply_to=REPLIES, correlation_id=str(sent)))
                sent += 1
            deadline = time.monotonic() + TIMEOUT_SECONDS
            while not replies and time.monotonic() < deadline:
                connection.process_data_events(TIMEOUT_SECONDS)
            check(replies, body)
            answered += len(replies)
            replies.clear()

    run(1)
    start = await_start()
    run(count)
    print(time.perf_counter() - start, flush=True)
    connection.close()


async def serve_nats(url: str, name: str) -> None:
    async def echo(request: Msg) -> None:
        await request.respond(request.data)

    connection = await nats.connect(url)
    await connection.subscribe(name, queue='service', cb=echo)
    await connection.flush()
    print('ready', flush=True)
    await asyncio.Future()


async def call_nats(url: str, name: str, count: int, in_flight: int, body: bytes) -> None:
    async def run(calls: int) -> None:
        numbers = iter(range(calls))

        async def call_in_turn() -> None:
            for _ in numbers:
                check([(await connection.request(name, body, timeout=TIMEOUT_SECONDS)).data], body)

        await asyncio.gather(*(call_in_turn() for _ in range(in_flight)))

    connection = await nats.connect(url)
    await run(1)
    start = await_start()
    await run(count)
    print(time.perf_counter() - start, flush=True)
    await connection.close()


def check(replies: list[bytes], body: bytes) -> None:
    if set(replies) != {body}:
        sys.exit(f'a call has got no reply, or a wrong one: {[reply[:200] for reply in set(replies) - {body}]}')


def await_start() -> float:
    print('ready', flush=True)
    input()
    return time.perf_counter()


if __name__ == '__main__':
    role, url, name, *numbers = sys.argv[1:]
    is_nats = url.startswith('nats:')
    if role == 'serve':
        asyncio.run(serve_nats(url, name)) if is_nats else serve_amqp(url, name)
    else:
        count, in_flight, size = map(int, numbers)
        load = (url, name, count, in_flight, b'x' * size)
        asyncio.run(call_nats(*load)) if is_nats else call_amqp(*load)
