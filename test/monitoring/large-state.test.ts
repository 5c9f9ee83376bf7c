/** Requests that read a large state give other work its turn, and stay right while that work changes the state. */
import { afterAll, beforeAll, expect, it } from 'vitest'
import { type Client, connect } from '../../client/index.ts'
import { STEP_ITEMS } from '../../node/machine/checkpoint/snapshot-steps.ts'
import { wireClientOf } from '../adapters/kafka/cluster.ts'
import { endpointOf, sqsAt } from '../adapters/sqs/cluster.ts'
import { LoopbackMesh } from '../integration/mesh.ts'
import { get, metricOf, statusOf } from '../support/admin.ts'

const PORT = { listen: '127.0.0.1:0' }
const names = Array.from({ length: 2 * STEP_ITEMS }, (_, i) => `q${i}`)
let mesh: LoopbackMesh
let client: Client

beforeAll(async () => {
  mesh = await LoopbackMesh.start({ kafka: PORT, sqs: PORT, checkpointBytes: 1024 * 1024 }, 1)
  client = await connect({ servers: mesh.urls })
  await Promise.all(names.map((name) => client.queue(name).declare()))
})
afterAll(async () => {
  await client.close()
  await mesh.close()
})

it('hashes and checkpoints a state that takes several steps to capture, while messages arrive', async () => {
  let [isDone, sent] = [false, 0]
  const senders = names.slice(0, 8).map(async (name) => {
    for (; !isDone; sent++) await client.queue(name).send('x'.repeat(20_000))
  })
  for (let i = 0; i < 3 || (await metricOf(mesh.url('n1'), 'meshmq_checkpoints_total')) < 2; i++) {
    expect((await statusOf(mesh.url('n1'))).stateHash).toMatch(/^\w{16}$/)
  }
  isDone = true
  await Promise.all(senders)
  const stats = await Promise.all(names.slice(0, 8).map((name) => client.queue(name).stats()))
  expect(stats.reduce((sum, { ready }) => sum + ready, 0)).toBe(sent)
})

it('ListQueues has all queues on its pages', async () => {
  const [sqs, listed] = [sqsAt(endpointOf(mesh)), [] as string[]]
  let NextToken: string | undefined
  do {
    const page = await sqs.listQueues({ MaxResults: 1_000, NextToken })
    listed.push(...page.QueueUrls!.map((url) => url.split('/').at(-1)!))
    NextToken = page.NextToken
  } while (NextToken !== undefined)
  expect(listed).toEqual(names.toSorted())
})

it('/metrics has the lag of groups whose offsets take several steps', async () => {
  await client.stream('wide').declare({ retention: 'forever', partitions: 600 })
  const kafka = await wireClientOf(mesh)
  const topics = [{ name: 'wide', partitions: Array.from({ length: 600 }, (_, i) => ({ partitionIndex: i })) }]
  for (const groupId of 'abcde') await kafka.call('OffsetCommit', { groupId, generationIdOrMemberEpoch: -1, topics })
  const text = await (await get(mesh.url('n1'), '/metrics')).text()
  expect(text.match(/^meshmq_group_lag_messages\{stream="wide"/gm)).toHaveLength(5)
})
