import { expect, it, onTestFinished } from 'vitest'
import { TestMesh } from '../../../node/testing/index.ts'

it('finds dead letters in a cluster with more queues than one answer can list', async () => {
  const mesh = await TestMesh.start()
  onTestFinished(() => mesh.close())
  const client = await mesh.connect()
  const queues = Array.from({ length: 9_000 }, (_, i) => client.queue(`${'q'.repeat(245)}${i}`))
  await Promise.all(queues.map((queue) => queue.declare()))
  // The list also has the default dead-letter queue.
  expect(await client.admin.queues()).toHaveLength(queues.length + 1)
  // These fill the first page of the longest queues.
  await Promise.all(queues.slice(0, 500).flatMap((queue) => [queue.send(1), queue.send(2)]))
  const jobs = client.queue('jobs')
  await client.queue('jobs.dead').declare()
  await jobs.declare({ deadLetter: 'jobs.dead' })
  await jobs.send(1)
  await (await jobs.receive())[0]!.reject()
  expect(await client.deadLetterCounts()).toEqual([
    { queue: 'jobs', reason: 'rejected', messages: 1, deadLetterQueue: 'jobs.dead' },
  ])
})
