/** Places ten orders a second, and notes each that the cluster has confirmed. After a crash it goes on from there. */
import { setTimeout as sleep } from 'node:timers/promises'
import { connect } from 'meshmq'
import { append, read } from './files.js'

const client = await connect()
const orders = client.queue('orders')
await orders.declare()

for (let order = read('placed').length + 1; ; order++) {
  // A crash before the note makes the shop send this order again. With a dedupId, the cluster stores it once.
  await orders.send({ order }, { dedupId: `order-${order}` })
  append('placed', order)
  await sleep(100)
}
