/**
 * A service that streams its reply, as one in front of a language model or a large query does. The reader sets the pace,
 * and the service stops its work when the reader leaves.
 */
import assert from 'node:assert/strict'
import { EventEmitter, once } from 'node:events'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { connect, type MeshError, topic } from 'meshmq'
import { startNode } from 'meshmq/node'

const server = 'ws://127.0.0.1:7229'
const dataDir = await mkdtemp(join(tmpdir(), 'meshmq-streaming-'))
const node = await startNode({ id: 'n1', listen: '127.0.0.1:7229', dataDir, cluster: { n1: server } })
await node.ready()

type Query = { readonly rows: number }
type Row = { readonly id: number }
const exportOrders = topic<Query, Query, Row>('orders.export')
const ROWS_ALLOWED = 50
const cursors = new EventEmitter()

const service = await connect(server, { name: 'exports' })
await service.respond(
  exportOrders,
  async function* ({ body, signal }) {
    let id = 0
    try {
      for (; id < body.rows; id++) {
        if (id === ROWS_ALLOWED) throw Object.assign(new Error('too many rows'), { code: 'QUOTA', data: { sent: id } })
        await sleep(5, undefined, { signal }) // a query that the signal can stop
        yield { id }
      }
    } finally {
      cursors.emit('closed', id)
    }
  },
  { concurrency: 10 },
)

const shop = await connect(server)
const ids: number[] = []
for await (const { body } of shop.requestStream(exportOrders, { rows: 5 })) ids.push(body.id)
assert.deepEqual(ids, [0, 1, 2, 3, 4])
console.log('a whole stream:', ids)

const closed = once(cursors, 'closed')
for await (const { body } of shop.requestStream(exportOrders, { rows: 1_000_000 })) if (body.id === 2) break
console.log('the reader left after 3 rows, and the service stopped after', ...(await closed))

let count = 0
const readTooMany = async () => {
  for await (const _ of shop.requestStream(exportOrders, { rows: 100 })) count++
}
await assert.rejects(readTooMany, ({ cause }: MeshError) => (cause as { code: string }).code === 'QUOTA')
assert.equal(count, ROWS_ALLOWED)
console.log(`an error arrives after the ${count} rows before it`)

await Promise.all([shop.close(), service.close()])
await node.stop()
await rm(dataDir, { recursive: true })
