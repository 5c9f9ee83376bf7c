/** Long lists and many requests leave the node free for its other work. */
import { expect, it } from 'vitest'
import { RUNNING_MAX, ScanLimiter, WAITING_MAX } from '../../../node/admin/management/scan-limiter.ts'
import { sortAll } from '../../../node/admin/management/slices.ts'
import { TestMesh } from '../../integration/mesh.ts'
import { closeAfterTest } from '../../support/close-after-test.ts'
import { callApi, namesOf, openApi } from './api-client.ts'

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
  const mesh = closeAfterTest(await TestMesh.start({}, 1))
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
