/**
 * A consumer with a bug: it is not idempotent. If it is killed after a charge and before the acknowledgement, the order
 * is delivered again, and charged again. billing-idempotent.js is the repair, and docs/guide/fault-runs.md runs both.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { connect } from 'meshmq'
import { append } from './files.js'

const client = await connect()
const orders = client.queue('orders')
await orders.declare()

async function charge({ body: { order }, attempt }) {
  if (attempt > 1) console.log(`order ${order} is delivered again`)
  append('charged', order)
  await sleep(300) // stands for sending the receipt
}
await orders.consume(charge, { concurrency: 20 })
