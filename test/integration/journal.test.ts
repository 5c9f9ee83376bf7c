/** The journal in the data directory of a real node. */
import { existsSync, mkdirSync, readdirSync, renameSync } from 'node:fs'
import path from 'node:path'
import { beforeEach, expect, it } from 'vitest'
import { runCli } from '../cli/run-cli.ts'
import { metricOf } from '../support/admin.ts'
import { closeAfterTest } from '../support/close-after-test.ts'
import { eventually } from '../support/eventually.ts'
import { LoopbackMesh } from './mesh.ts'

let mesh: LoopbackMesh
const at = (...names: string[]) => path.join(mesh.dataDir('n1'), ...names)
const files = () => readdirSync(at('journal'))

async function endsOfOrder() {
  await using client = await mesh.client('n1', { logger: false })
  return (await client.timeline('order-1')).messages.flatMap(({ copies }) => copies.map(({ end }) => end))
}

// The node makes a checkpoint when it stops, so the log is not replayed.
beforeEach(async () => {
  mesh = closeAfterTest(await LoopbackMesh.start({ segmentBytes: 2 * 1024 * 1024 }, 1))
  const client = await mesh.client('n1')
  await client.queue('orders').declare()
  await client.queue('orders').send('an order', { correlationId: 'order-1' })
  await (await client.queue('orders').receive())[0]!.ack()
  await client.close()
  await mesh.stopNode('n1')
})

it('The journal outlasts a restart, and the metrics show its size', async () => {
  await mesh.startNode('n1')
  await mesh.ready()
  expect([await endsOfOrder(), files().length]).toEqual([['acknowledged'], 1])
  expect(await metricOf(mesh.url('n1'), 'meshmq_journal_bytes')).toBe(4096)
})

it.each([
  ['is short of disk space', { diskReserveBytes: 2 ** 50 }],
  ['has the journal disabled', { journalBytesMax: 0 }],
])('A node that %s deletes it', async (_, options) => {
  expect(files()).toHaveLength(1)
  await mesh.startNode('n1', options)
  await eventually(() => files().length === 0, { what: 'an empty journal' })
})

it('A restore accepts the journal that the documented steps leave behind, and the node begins a new one', async () => {
  const [backup, old] = [at('lost-old', 'backup'), files()]
  mkdirSync(at('lost-old'))
  expect((await runCli(['backup', '--data', at(), backup])).code).toBe(0)
  for (const name of ['boot', 'store', 'wal']) renameSync(at(name), at('lost-old', name))
  const restoredMs = Date.now()
  const restored = await runCli(['restore', backup, '--id', 'n1', '--cluster', `n1=${mesh.url('n1')}`, '--data', at()])
  expect(restored.code, restored.stderr).toBe(0)
  await mesh.startNode('n1')
  await mesh.ready()
  expect([await endsOfOrder(), old.filter((name) => existsSync(at('journal', name)))]).toEqual([[], []])
  // The old cluster may have handled messages after the backup.
  await using client = await mesh.client('n1', { logger: false })
  expect((await client.timeline('order-2')).since.getTime()).toBeGreaterThanOrEqual(restoredMs)
})
