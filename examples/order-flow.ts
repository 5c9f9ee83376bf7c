/**
 * A flow of orders. A handler consumes an order, and publishes an invoice and a parcel. The ack and both publishes are
 * one transaction, so each order gets exactly one of each, even if it is redelivered.
 */
import assert from 'node:assert/strict'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { connect, type Message } from 'meshmq'
import { startNode } from 'meshmq/node'

interface Order {
  readonly id: number
  readonly total: number
}

const ORDERS = 20
const server = 'ws://127.0.0.1:7251'
const dataDir = await mkdtemp(join(tmpdir(), 'meshmq-order-flow-'))
const node = await startNode({ id: 'n1', listen: '127.0.0.1:7251', dataDir, cluster: { n1: server } })
await node.ready()

const client = await connect(server, { logger: false })
const orders = client.queue<Order>('orders')
const invoices = client.queue<{ order: number; amount: number }>('invoices')
const parcels = client.queue<{ order: number }>('parcels')
for (const queue of [orders, invoices, parcels]) await queue.declare()
await parcels.bind('parcel.*')

/** The first attempt of each third order fails after its work is done, as if the process had died there. */
async function handleOrder(order: Message<Order>): Promise<void> {
  const { id, total } = order.body
  if (id % 3 === 0 && order.attempt === 1) throw new Error('the process died')
  // With the id passed on, `meshmq timeline order-3` shows all three messages of an order.
  const { correlationId } = order
  await client.transaction((tx) => {
    tx.ack(order)
    tx.send('invoices', { order: id, amount: total }, { correlationId })
    tx.publish('parcel.packed', { order: id }, { correlationId })
  })
}

const flow = await orders.consume(handleOrder, { concurrency: 5, retry: { initialMs: 10 } })
for (let id = 1; id <= ORDERS; id++) await orders.send({ id, total: 10 * id }, { correlationId: `order-${id}` })

const invoiced = new Set<number>()
while (invoiced.size < ORDERS) {
  for (const invoice of await invoices.receive({ max: 10, waitMs: 5_000 })) {
    assert.ok(!invoiced.has(invoice.body.order), 'no order has two invoices')
    invoiced.add(invoice.body.order)
    await invoice.ack()
  }
}
console.log(`${invoiced.size} orders have one invoice each`)

const { ready } = await parcels.stats({ consistent: true })
assert.equal(ready, ORDERS, 'each invoice has its parcel, because one transaction published both')
console.log(`${ready} parcels are packed`)

await flow.close()
await client.close()
await node.stop()
await rm(dataDir, { recursive: true })
console.log('done')
