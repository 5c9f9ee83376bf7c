/** What becomes a dead letter and when, and how dead letters return. */
import { expect, it } from 'vitest'
import { closeAfterTest } from '../../support/close-after-test.ts'
import { eventually } from '../../support/eventually.ts'
import { endpointOf, newQueue, sqsAt, useCluster } from './cluster.ts'

const mesh = useCluster()
const newSqs = () => sqsAt(endpointOf(mesh()))
const sdk = async () => closeAfterTest(await mesh().client('n1'))
const policyFor = ({ arn }: { arn: string }, maxReceiveCount = 1) => ({
  RedrivePolicy: JSON.stringify({ deadLetterTargetArn: arn, maxReceiveCount }),
})

it.each(['never had', 'has lost'])('A queue that %s a policy keeps rejected and dropped messages', async (how) => {
  const [sqs, client] = [newSqs(), await sdk()]
  const dead = await newQueue(sqs)
  const queue = await newQueue(sqs, how === 'has lost' ? policyFor(dead) : {})
  await sqs.deleteQueue({ QueueUrl: dead.QueueUrl })
  await client.admin.setQueues(queue.name, { maxLength: 1, overflow: 'drop-oldest' })
  for (const body of ['dropped', 'rejected']) await queue.send(body)
  await (await client.queue(queue.name).receive())[0]!.reject()
  expect(await client.queue('meshmq.dead-letters').redrive({ origin: queue.name })).toBe(2)
})

it('The end of its retention deletes a message, with a policy and without one', async () => {
  const [sqs, client] = [newSqs(), await sdk()]
  const dead = await newQueue(sqs)
  for (const queue of [await newQueue(sqs, policyFor(dead)), dead]) {
    await queue.send('old')
    await client.admin.setQueues(queue.name, { ttlMs: 1 })
    await eventually(async () => (await queue.counts())[0] === 0)
    expect(await dead.counts()).toEqual([0, 0, 0])
    expect(await client.queue('meshmq.dead-letters').redrive({ origin: queue.name })).toBe(0)
  }
})
