"""Sends unusual values with kombu and pika, prints what comes back, and leaves one message. Argument: the address."""
import sys
from decimal import Decimal

import kombu
import pika

with kombu.Connection(sys.argv[1], transport_options={'confirm_publish': True}) as connection:
    queue = kombu.Queue('values', message_ttl=40 * 86400)(connection.default_channel)
    queue.declare()
    connection.Producer().publish('', routing_key='values', headers={'above': 2**31, 'below': -(2**40)})
    print(sorted(queue.get(no_ack=True).headers.items()))

with pika.BlockingConnection(pika.URLParameters(sys.argv[1])) as connection:
    channel = connection.channel()
    key = 'grüße'.encode('latin-1')
    channel.queue_bind('values', 'amq.direct', key)
    channel.basic_publish('amq.direct', key, b'')
    print(channel.basic_get('values', auto_ack=True)[0].routing_key)
    channel.basic_publish('', 'values', b'', pika.BasicProperties(headers={'change': Decimal('-0.25')}))
