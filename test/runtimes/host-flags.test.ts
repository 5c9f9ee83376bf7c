/** An embedded node and the V8 flags of its host's process. */
import { execFile } from 'node:child_process'
import { rmSync } from 'node:fs'
import { promisify } from 'node:util'
import { expect, it, onTestFinished } from 'vitest'
import { freePorts, realDiskFolder } from '../support/place.ts'

const MIB = 1024 * 1024

it('counts the heap that the flags of its host give it, and changes none of them when it collects', async () => {
  const [port] = await freePorts(1)
  const dataDir = realDiskFolder()
  onTestFinished(() => rmSync(dataDir, { recursive: true, force: true }))
  const address = `127.0.0.1:${port}`
  const options = { id: 'n1', listen: address, cluster: { n1: `ws://${address}` }, dataDir, logger: false }
  const program = `
    import { cachedDataVersionTag } from 'node:v8'
    import { runInNewContext } from 'node:vm'
    import { startNode } from './node/index.ts'
    import { ProcessHeap } from './node/memory/process-heap.ts'
    const tag = cachedDataVersionTag()
    const node = await startNode({ ...${JSON.stringify(options)}, diskReserveBytes: 0 })
    const client = await node.connect({ logger: false, publishTimeoutMs: 60_000 })
    await client.queue('jobs').declare()
    for (let i = 0; i < 9; i++) await client.queue('jobs').send(new Uint8Array(${MIB}))
    const { limitBytes } = node.status().memory
    await client.close()
    await node.stop()
    new ProcessHeap().collectNow()
    console.log(JSON.stringify({ limitBytes, gc: runInNewContext('typeof gc'), hasSameFlags: cachedDataVersionTag() === tag }))`
  const args = ['--max-heap-size=400', '--input-type=module', '--eval', program]
  const env = { ...process.env, NODE_OPTIONS: '--max-semi-space-size=2' }
  const { stdout } = await promisify(execFile)(process.execPath, args, { env })
  expect(JSON.parse(stdout)).toEqual({ limitBytes: 394 * MIB, gc: 'undefined', hasSameFlags: true })
}, 120_000)
