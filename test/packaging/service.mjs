/** A service that embeds a node on its thread. It has no top-level `await`, so that it can be bundled to CommonJS. */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { MeshError } from 'meshmq'
import { startNode } from 'meshmq/node'

async function main() {
  await assert.rejects(startNode({}), (error) => error instanceof MeshError && error.code === 'Validation')
  const dataDir = mkdtempSync(join(tmpdir(), 'meshmq-service-'))
  const listen = '127.0.0.1:0'
  const node = await startNode({ id: 'n1', listen, dataDir, cluster: { n1: `ws://${listen}` } })
  await node.ready()
  const client = await node.connect()
  const queue = client.queue('jobs')
  await queue.declare()
  await queue.send('job')
  assert.equal((await queue.receive())[0].body, 'job')
  // Only a node on its own thread raises the memory alarm by default.
  assert(node.status({ stateHash: true }).memory.alarmBytes > 0)
  await client.close()
  await node.stop()
  rmSync(dataDir, { recursive: true })
  console.log('done')
}

main()
