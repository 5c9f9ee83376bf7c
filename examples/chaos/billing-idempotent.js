/**
 * The repair of billing.js: an order that is delivered again is not charged again. With several instances, a unique
 * index on the order's number would take the place of the set.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { connect } from 'meshmq'
import { append, read } from './files.js'

const client = await connect()
const orders = client.queue('orders')
await orders.declare()
const charged = new Set(read('charged'))

async function charge({ body: { order }, attempt }) {
  if (attempt > 1) console.log(`order ${order} is delivered again`)
  if (!charged.has(order)) append('charged', order)
  charged.add(order)
  await sleep(300) // stands for sending the receipt
}
await orders.consume(charge, { concurrency: 20 })
