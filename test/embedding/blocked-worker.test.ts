import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { createInterface } from 'node:readline'
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest'
import { LoopbackMesh } from '../integration/mesh.ts'
import { eventually } from '../support/eventually.ts'

const HOUR_MS = 3_600_000
const urlOf = (file: string) => new URL(`../../${file}`, import.meta.url).href
let mesh: LoopbackMesh

beforeAll(async () => {
  mesh = await LoopbackMesh.start({ clientHeartbeatMs: 200, detachGraceMs: 0, sessionLeaseMs: HOUR_MS }, 1)
})
afterAll(() => mesh.close())

/** Starts a worker over TCP, whose handler blocks for the job `first` until `release` is called. */
async function blockedWorker(name: string, settings: object) {
  const queue = (await mesh.client('n1', { logger: false })).queue(name)
  await queue.declare(settings)
  await queue.sendBatch([{ body: 'first' }, { body: 'buffered' }])
  const flag = `${mesh.dataDir('n1')}-${name}`
  const program = `
    import { existsSync, writeSync } from 'node:fs'
    import { connect } from '${urlOf('client/index.ts')}'
    const client = await connect('${mesh.url('n1')}', { logger: false })
    await client.queue('${name}').consume(({ body }) => {
      writeSync(1, body + '\\n')
      while (body === 'first' && !existsSync(${JSON.stringify(flag)})) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 10)
    }, { prefetch: 2 })`
  const flags = ['--input-type=module', '-e', program]
  const child = spawn(process.execPath, flags, { stdio: ['ignore', 'pipe', 'inherit'] })
  onTestFinished(() => void child.kill('SIGKILL'))
  const handled: string[] = []
  await once(
    createInterface(child.stdout).on('line', (line) => handled.push(line)),
    'line',
  )
  const receive = () => queue.receive({ max: 2, waitMs: 20_000 })
  return { child, queue, handled, receive, release: () => writeFileSync(flag, '') }
}

it('a blocked worker keeps a chosen lease, settles it later, and does not run what it has lost', async () => {
  const { queue, handled, receive, release } = await blockedWorker('chosen', { visibilityTimeoutMs: HOUR_MS })
  const taken = await receive()
  expect(taken.map(({ body }) => body)).toEqual(['buffered'])
  await taken[0]!.ack()
  release()
  await queue.send('last')
  await eventually(async () => handled.includes('last') && (await queue.stats({ consistent: true })).unsettled === 0)
  expect(handled).toEqual(['first', 'last'])
})

it('a blocked worker loses a default lease', async () => {
  const { receive } = await blockedWorker('default', {})
  expect((await receive()).map(({ body }) => body)).toEqual(['first', 'buffered'])
})

it('a worker whose socket closes loses a chosen lease', async () => {
  const { child, receive } = await blockedWorker('closed', { visibilityTimeoutMs: HOUR_MS })
  child.kill('SIGKILL')
  expect((await receive()).map(({ body }) => body)).toEqual(['first', 'buffered'])
})
