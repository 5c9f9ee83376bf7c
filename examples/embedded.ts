/**
 * A cluster without a separate broker: three services, each with a node in its own process. Here the three share one
 * process, so that one command can show it. Each `startService` stands for an application on its own machine.
 *
 * Then one service stops, and the other two go on with all stored messages.
 */
import assert from 'node:assert/strict'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { Message } from 'meshmq'
import { startNode } from 'meshmq/node'

const dataDir = await mkdtemp(join(tmpdir(), 'meshmq-embedded-'))
const cluster = {
  orders: 'ws://127.0.0.1:7231',
  billing: 'ws://127.0.0.1:7232',
  mail: 'ws://127.0.0.1:7233',
}

/** Starts the node of one service. The nodes may start in any order. The cluster bootstraps when all of them are up. */
function startService(id: keyof typeof cluster) {
  return startNode({ id, listen: new URL(cluster[id]).host, dataDir: join(dataDir, id), cluster })
}

const nodes = await Promise.all([startService('orders'), startService('billing'), startService('mail')])
await Promise.all(nodes.map((node) => node.ready()))
const [ordersNode, billingNode, mailNode] = nodes

// A client of a local node uses the same API, with a socket inside the process instead of TCP.
const orders = await ordersNode.connect()
const billing = await billingNode.connect()
const mail = await mailNode.connect()

await mail.respond('mail.address', async () => 'jo@example.com')
const bills: string[] = []
let done = () => {}
const allBilled = new Promise<void>((resolve) => {
  done = resolve
})
const bill = async (message: Message) => {
  const { order, to } = message.body as { order: number; to: string }
  bills.push(`bill ${order} to ${to}`)
  if (bills.length === 4) done()
}
await billing.subscribe('orders.*', bill, { queue: 'billing' })

const address = (await orders.request('mail.address', { customer: 1 })).body
for (const order of [1, 2]) await orders.publish('orders.created', { order, to: address })
console.log(`orders: two orders stored, after a request for the address ${address}`)

await mail.close()
await mailNode.stop()
console.log('mail: stopped')

for (const order of [3, 4]) await orders.publish('orders.created', { order, to: address })
console.log('orders: two more orders stored by the two remaining nodes')

await allBilled
console.log(`billing: ${bills.join(', ')}`)
assert.deepEqual(
  bills,
  [1, 2, 3, 4].map((order) => `bill ${order} to jo@example.com`),
  'every order is billed once, in order',
)

for (const client of [orders, billing]) await client.close()
for (const node of [ordersNode, billingNode]) await node.stop()
await rm(dataDir, { recursive: true })
console.log('done')
