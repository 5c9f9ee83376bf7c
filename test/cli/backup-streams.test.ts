/** Tests that a backup has the streams, and that its reports count them. */
import { createReadStream, rmSync } from 'node:fs'
import path from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import type { Client, ReadFrom } from '../../client/index.ts'
import { verifyBackup } from '../../node/index.ts'
import { LoopbackMesh } from '../integration/mesh.ts'
import { closeAfterTest } from '../support/close-after-test.ts'
import { realDiskFolder } from '../support/place.ts'
import { runCli } from './run-cli.ts'

async function readAll(client: Client, from: ReadFrom = 'first') {
  const messages = []
  for await (const message of client.stream('orders').read({ from, follow: false })) {
    const { id, partition, offset, topic, timestamp, headers, body } = message
    messages.push({ id, partition, offset, topic, timestamp, headers, body })
  }
  return messages
}

it('a restored stream has its messages and offsets, and refuses the positions of the former cluster', async () => {
  const folder = realDiskFolder()
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }))
  const file = path.join(folder, 'backup')
  const former = closeAfterTest(await LoopbackMesh.start({}, 1))
  const before = await former.client('n1')
  const orders = before.stream('orders')
  await orders.declare({ bind: 'orders.#', retention: { count: 3 } })
  await before.stream('empty').declare({ retention: 'forever' })
  await before.store('marks').declare()
  for (const value of ['old', 'new']) await before.store('marks').set('k', value)
  await before.queue('jobs').declare()
  await before.queue('jobs').send('job')
  for (const body of ['a', 'b', 'c', 'd']) await orders.append('orders.new', body, { headers: { tenant: body } })
  await before.publish('orders.late', 'e', { delayMs: 3_600_000 })
  const messages = await readAll(before)
  expect(messages.map(({ body }) => body)).toEqual(['b', 'c', 'd'])
  const position = await orders.read({ from: { offset: 2 }, follow: false }).position()
  expect(await readAll(before, { after: position })).toEqual(messages.slice(1))

  const counts = { streams: 3, streamMessages: 5 }
  const backup = (...args: string[]) => runCli(['backup', file, '--force', '-s', former.url('n1'), ...args])
  expect((await backup()).stdout).toMatch(/ bytes, including 5 messages in 3 streams\n$/)
  expect(JSON.parse((await backup('--json')).stdout)).toEqual({ file, bytes: expect.any(Number), ...counts })
  expect(await verifyBackup(createReadStream(file))).toEqual({ isStateVerified: true, missingEntries: 0, ...counts })

  const mesh = closeAfterTest(await LoopbackMesh.prepare({}, 1))
  const restore = (...args: string[]) =>
    runCli(['restore', file, '--id', 'n1', '--cluster', `n1=${mesh.url('n1')}`, ...args])
  // The second queue is that for dead letters.
  expect((await restore('--data', path.join(folder, 'other'))).stdout).toContain(
    '1 message in 2 queues and 5 messages in 3 streams, as of',
  )
  const report = JSON.parse((await restore('--data', mesh.dataDir('n1'), '--json')).stdout)
  expect(report).toMatchObject({ queues: 2, messages: 1, ...counts })
  await mesh.startNode('n1')
  await mesh.ready()
  const after = await mesh.client('n1')
  expect(await after.admin.streams({ consistent: true })).toEqual(await before.admin.streams({ consistent: true }))
  expect(await readAll(after)).toEqual(messages)
  expect(await after.store('marks').get('k')).toMatchObject({ value: 'new', revision: 1 })
  expect(await after.stream('orders').append('orders.new', 'f')).toMatchObject({ offset: 4 })
  expect((await readAll(after, { offset: 3 })).map(({ body }) => body)).toEqual(['d', 'f'])
  await expect(readAll(after, { after: position })).rejects.toMatchObject({ code: 'Precondition' })
})
