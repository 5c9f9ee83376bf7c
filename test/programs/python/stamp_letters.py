"""Handles three letters, each on a connection that is closed without waiting for anything. Argument: the address."""
import sys

import pika

for _ in range(3):
    with pika.BlockingConnection(pika.URLParameters(sys.argv[1])) as connection:
        channel = connection.channel()
        channel.queue_declare('stamped', durable=True)
        channel.queue_bind('stamped', 'amq.direct', 'stamp')
        delivery, _, letter = channel.basic_get('letters')
        for side in (b'front', b'back'):
            channel.basic_publish('amq.direct', 'stamp', letter + side)
        channel.basic_ack(delivery.delivery_tag)
