"""Publishes to a stream, and reads it from several offsets. Prints what each consumer got, as JSON."""
import datetime
import json
import sys

import pika

writer, reader = (pika.BlockingConnection(pika.URLParameters(url)).channel() for url in sys.argv[1:3])
writer.queue_declare('readings', durable=True, arguments={'x-queue-type': 'stream', 'x-max-length-bytes': 20_000_000_000})
reader.confirm_delivery()
for number in range(5):
    reader.basic_publish('', 'readings', str(number), mandatory=True)


def read(offset):
    got = []
    writer.basic_qos(prefetch_count=2)
    for method, properties, body in writer.consume('readings', arguments={'x-stream-offset': offset}):
        got.append([properties.headers['x-stream-offset'], int(body)])
        writer.basic_ack(method.delivery_tag)
        if body == b'4':
            break
    writer.cancel()
    return got


print(json.dumps([read(offset) for offset in ['first', 3, 'last', datetime.datetime(2020, 1, 1), '1D']]))
