/** Long lists and many requests leave the node free for its other work. */
import { once } from 'node:events'
import { createServer, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { expect, it, onTestFinished } from 'vitest'
import { RowList, sendList } from '../../../node/admin/management/response.ts'
import { RUNNING_MAX, ScanLimiter, WAITING_MAX } from '../../../node/admin/management/scan-limiter.ts'
import { sortAll, visitAll } from '../../../node/admin/management/slices.ts'
import { LoopbackMesh } from '../../integration/mesh.ts'
import { closeAfterTest } from '../../support/close-after-test.ts'
import { callApi, namesOf, openApi } from './api-client.ts'

/** Far more rows than fit into a time slice or into the buffers of a socket. */
const ROWS_MAX = 5_000_000

function* rowsWhile(goesOn: () => boolean, made: { count: number }): Iterable<object> {
  while (goesOn() && ++made.count < ROWS_MAX) yield { name: 'x'.repeat(100) }
}

it('lets other work run during a scan', async () => {
  let hasYielded = false
  setImmediate(() => (hasYielded = true))
  const made = { count: 0 }
  await visitAll(
    rowsWhile(() => !hasYielded, made),
    () => {},
  )
  expect(made.count).toBeLessThan(ROWS_MAX)
})

it('computes a list only as fast as the client reads, and disconnects a client that stalls', async () => {
  const server = createServer().listen(0, '127.0.0.1')
  onTestFinished(() => void server.close())
  await once(server, 'listening')
  const opening = openApi(`ws://127.0.0.1:${(server.address() as AddressInfo).port}`, 'queues')
  const [, response] = (await once(server, 'request')) as [unknown, ServerResponse]
  const made = { count: 0 }
  await sendList(response, new RowList(rowsWhile(() => true, made)), (row) => row)
  const isDisconnected = response.req.socket.destroyed
  ;(await opening).destroy()
  expect(made.count).toBeLessThan(ROWS_MAX / 5)
  expect(isDisconnected).toBe(true)
})

it('sorts over many event-loop turns', async () => {
  const numbers = Array.from({ length: 20_011 }, (_, i) => (i * 7_919) % 20_011)
  let turns = 0
  const count = () => {
    turns++
    timer = setImmediate(count)
  }
  let timer = setImmediate(count)
  const sorted = await sortAll(numbers, (a, b) => a - b)
  clearImmediate(timer)
  expect(sorted).toEqual([...numbers.keys()])
  expect(turns).toBeGreaterThan(40)
})

it("limits each user's scans, also after failures, and delays no other user", async () => {
  const limiter = new ScanLimiter()
  let fail = (_: Error) => {}
  const blocked = new Promise<void>((_, reject) => (fail = reject))
  let started = 0
  const scan = () => {
    started++
    return blocked
  }
  const scans = Array.from({ length: RUNNING_MAX + WAITING_MAX }, () => limiter.run('ann', scan))
  await expect(limiter.run('ann', scan)).rejects.toMatchObject({ status: 503 })
  await limiter.run('bob', async () => {})
  expect(started).toBe(RUNNING_MAX)
  fail(new Error('failed'))
  await Promise.allSettled(scans)
  await expect(limiter.run('ann', scan)).rejects.toThrow('failed')
  expect(started).toBe(scans.length + 1)
})

it('sends and searches a long list, and survives clients that leave in the middle', async () => {
  const mesh = closeAfterTest(await LoopbackMesh.start({}, 1))
  const url = mesh.url('n1')
  const client = await mesh.client('n1')
  const names = Array.from({ length: 6_000 }, (_, i) => `queue.${i}`)
  for (let at = 0; at < names.length; at += 500) {
    await Promise.all(names.slice(at, at + 500).map((name) => client.queue(name).declare()))
  }
  for (let i = 0; i <= RUNNING_MAX; i++) (await openApi(url, 'queues')).destroy()
  expect(namesOf(await callApi(url, 'queues'))).toEqual(['meshmq.dead-letters', ...names.toSorted()])
  const found = await callApi(url, 'queues?page=1&use_regex=true&name=999$')
  expect(namesOf(found)).toEqual(names.filter((name) => name.endsWith('999')).sort())
})
