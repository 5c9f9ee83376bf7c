/** Clients of Redis and the SDK share a stream and a queue, in both directions. The example needs the package `ioredis`. */
import assert from 'node:assert/strict'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Redis } from 'ioredis'
import { connect } from 'meshmq'
import { startNode } from 'meshmq/node'

const server = 'ws://127.0.0.1:7227'

// A cluster of one node in this process; `npx meshmq dev --redis` runs one of three processes.
const dataDir = await mkdtemp(join(tmpdir(), 'meshmq-redis-'))
const port = { listen: '127.0.0.1:7228' }
const node = await startNode({ id: 'n1', listen: '127.0.0.1:7227', dataDir, cluster: { n1: server }, redis: port })
await node.ready()
const redis = new Redis(`redis://${port.listen}`)
const client = await connect(server)

// An entry of Redis is an object for the SDK. Here a group with retries and dead letters handles it.
await redis.xadd('orders', '*', 'order', '7', 'total', '9.90')
await client.queue('invoices').declare()
const billing = client.stream<{ order: string; total: string }>('orders').group('billing')
await billing.declare({ start: 'first', maxAttempts: 5 })
await billing.consume(async ({ body }) => {
  console.log('handler:', body)
  await client.queue('invoices').send({ order: Number(body.order) })
})

// A queue is a list, whose elements are JSON if the SDK has sent a value.
const [, invoice] = (await redis.brpop('invoices', 20))!
console.log(`Redis: ${invoice}`)
assert.deepEqual(JSON.parse(invoice), { order: 7 })

await redis.quit()
await client.close()
await node.stop()
await rm(dataDir, { recursive: true })
console.log('done')
