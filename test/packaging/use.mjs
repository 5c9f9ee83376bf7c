/** A user's ESM program: a cluster of one in this process, one message there and back. */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { createRequire } from 'node:module'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { connect, MeshError, PermanentError } from 'meshmq'
import { startNode } from 'meshmq/node'
import { TestMesh } from 'meshmq/testing'

assert(new PermanentError('x') instanceof Error)
const require = createRequire(import.meta.url)
assert.equal(require('meshmq').MeshError, MeshError)
assert.equal(require('meshmq/node').startNode, startNode)
assert.equal(require('meshmq/testing').TestMesh, TestMesh)
const dataDir = mkdtempSync(join(tmpdir(), 'meshmq-esm-'))
const listen = '127.0.0.1:0'
const node = await startNode({ id: 'n1', listen, dataDir, cluster: { n1: `ws://${listen}` } })
await node.ready()
const client = await connect({ servers: node.url })
const { promise, resolve } = withResolvers()
await client.subscribe('greetings.*', async (message) => resolve(message.body), { queue: 'greetings' })
const bytes = Buffer.alloc(100_000, 7)
const { id } = await client.publish('greetings.new', { text: 'hello', bytes })
assert.equal(typeof id, 'string')
assert.deepEqual(await promise, { text: 'hello', bytes })
await assert.rejects(
  client.publish('a..b', 1),
  (error) => error instanceof MeshError && error.code === 'Validation' && error.outcome === 'not-applied',
)
await client.drain()
await client.close()
await node.stop()
rmSync(dataDir, { recursive: true })

const mesh = await TestMesh.start()
const tested = await mesh.connect()
const attempts = []
const later = (message) => attempts.push(message.attempt) < 2 && message.nack({ delayMs: 60_000 })
await tested.subscribe('jobs.*', later)
await tested.publish('jobs.new', 1)
await mesh.advance(60_000)
assert.deepEqual(attempts, [1, 2])
await mesh.close()
console.log('done')

function withResolvers() {
  let resolve
  const promise = new Promise((settle) => {
    resolve = settle
  })
  return { promise, resolve }
}
