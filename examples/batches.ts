/** Batches: a worker writes up to 100 rows with one statement, and a bad row does not take the others with it. */
import assert from 'node:assert/strict'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { connect } from 'meshmq'
import { startNode } from 'meshmq/node'

const server = 'ws://127.0.0.1:7412'
const dataDir = await mkdtemp(join(tmpdir(), 'meshmq-batches-'))
const node = await startNode({ id: 'n1', listen: '127.0.0.1:7412', dataDir, cluster: { n1: server } })
await node.ready()
const client = await connect(server, { logger: false })

interface Reading {
  readonly sensor: number
  readonly celsius: number | null
}

/** Stands for your database. A statement stores all of its rows or none. */
const table = new Map<string, Reading>()
let statements = 0
async function insert(rows: (readonly [id: string, reading: Reading])[]): Promise<void> {
  statements++
  if (rows.some(([, { celsius }]) => celsius === null)) throw new Error('celsius must not be null')
  for (const [id, reading] of rows) table.set(id, reading)
}

const readings = client.queue<Reading>('readings')
await readings.declare({ maxAttempts: 2 })
await readings.sendBatch(
  Array.from({ length: 2_000 }, (_, sensor) => ({ body: { sensor, celsius: sensor === 1_234 ? null : 20 } })),
)

// The messages of a failed batch come again one by one. The id is the row's key, so a redelivery changes nothing.
await new Promise<void>((resolve) => {
  void readings.consume(
    async (messages) => {
      await insert(messages.map(({ id, body }) => [id, body]))
      if (table.size === 1_999) resolve()
    },
    { batch: { max: 100, waitMs: 50 } },
  )
})
await client.drain()

const dead = await client.queue<Reading>('meshmq.dead-letters').peek()
console.log(table.size, 'rows in', statements, 'statements, and', dead.length, 'dead letter')
assert.deepEqual(
  dead.map(({ body }) => body),
  [{ sensor: 1_234, celsius: null }],
)
assert.ok(statements < 200)

await client.close()
await node.stop()
await rm(dataDir, { recursive: true })
console.log('done')
