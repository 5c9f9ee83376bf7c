/** Priorities: a password reset overtakes the newsletters that wait in the same queue. */
import assert from 'node:assert/strict'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { connect } from 'meshmq'
import { startNode } from 'meshmq/node'

const server = 'ws://127.0.0.1:7411'
const dataDir = await mkdtemp(join(tmpdir(), 'meshmq-priorities-'))
const node = await startNode({ id: 'n1', listen: '127.0.0.1:7411', dataDir, cluster: { n1: server } })
await node.ready()
const client = await connect(server, { logger: false })

const mails = client.queue<string>('mails')
await mails.declare()
await mails.sendBatch(Array.from({ length: 1_000 }, () => ({ body: 'newsletter', priority: 0 })))
await mails.send('receipt')
await mails.send('password reset', { priority: 9 })

// A worker's prefetched messages are not overtaken, so it takes only what it can start.
const order: string[] = []
for await (const mail of mails.consume({ prefetch: 1 })) {
  order.push(mail.body)
  await mail.ack()
  if (order.length === 3) break
}
console.log('sent first:', order.join(', '))
assert.deepEqual(order, ['password reset', 'receipt', 'newsletter'])

await client.close()
await node.stop()
await rm(dataDir, { recursive: true })
console.log('done')
