/** What becomes a dead letter and when, and how dead letters return. */
import { expect, it } from 'vitest'
import { closeAfterTest } from '../../support/close-after-test.ts'
import { eventually } from '../../support/eventually.ts'
import { endpointOf, errorOf, FIFO, newQueue, sqsAt, useCluster } from './cluster.ts'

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

it.each(['no policy', 'a policy', 'a removed policy'])("A queue's own backoff holds with %s", async (kind) => {
  const [sqs, client] = [newSqs(), await sdk()]
  const [dead, queue] = [await newQueue(sqs), await newQueue(sqs)]
  const set = (Attributes: Record<string, string>) => sqs.setQueueAttributes({ QueueUrl: queue.QueueUrl, Attributes })
  await client.queue(queue.name).declare({ retry: { initialMs: 3_600_000 } })
  if (kind !== 'no policy') await set(policyFor(dead, 5))
  if (kind === 'a removed policy') await set({ RedrivePolicy: '' })
  await queue.send('job')
  await queue.hide((await queue.receive())[0], 0)
  expect(await client.queue(queue.name).stats({ consistent: true })).toMatchObject({ ready: 0, delayed: 1 })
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

/** A FIFO queue with the messages a, b and c of one group, which are in flight for their last time. */
async function lastReceive() {
  const sqs = newSqs()
  const dead = await newQueue(sqs, FIFO)
  const queue = await newQueue(sqs, { ...FIFO, ...policyFor(dead) })
  for (const body of 'abc') await queue.send(body, { MessageGroupId: 'g' })
  return { sqs, dead, queue, messages: await queue.receive() }
}

it.each(['cba', 'bac', 'acb'])('A group reaches its dead-letter queue in order when released as %s', async (order) => {
  const { dead, queue, messages } = await lastReceive()
  for (const body of order) await queue.hide(messages['abc'.indexOf(body)], 0)
  expect([await queue.bodies(), await dead.bodies()]).toEqual([[], ['a', 'b', 'c']])
})

it.each([false, true])('A FIFO move task waits for messages in flight (destination: %s)', async (hasDestination) => {
  const { sqs, dead, queue, messages } = await lastReceive()
  for (const message of messages) await queue.hide(message, 0)
  const [first] = await dead.receive({ MaxNumberOfMessages: 1 })
  await sqs.startMessageMoveTask({ SourceArn: dead.arn, ...(hasDestination && { DestinationArn: queue.arn }) })
  expect(await queue.bodies({ WaitTimeSeconds: 1 })).toEqual([])
  await dead.hide(first, 0)
  await eventually(async () => (await queue.counts())[0] === 3)
  expect(await queue.bodies()).toEqual(['a', 'b', 'c'])
})

it('A new policy moves a message that was received too often at the next receive', async () => {
  const sqs = newSqs()
  const [dead, queue] = [await newQueue(sqs), await newQueue(sqs)]
  await queue.send('old')
  for (const _ of [1, 2]) await queue.receive({ VisibilityTimeout: 0 })
  await queue.send('new')
  await sqs.setQueueAttributes({ QueueUrl: queue.QueueUrl, Attributes: policyFor(dead, 2) })
  expect(await queue.receive()).toMatchObject([{ Body: 'new', Attributes: { ApproximateReceiveCount: '1' } }])
  expect(await dead.bodies()).toEqual(['old'])
})

it('A long poll gets past more exhausted messages than a receive without a wait', async () => {
  const sqs = newSqs()
  const [dead, queue] = [await newQueue(sqs), await newQueue(sqs)]
  await (await sdk()).queue(queue.name).sendBatch(Array.from({ length: 110 }, () => ({ body: 'old' })))
  const held = await Promise.all(Array.from({ length: 11 }, () => queue.receive({ VisibilityTimeout: 600 })))
  await Promise.all(held.flat().map((message) => queue.hide(message, 0)))
  await queue.send('new')
  await sqs.setQueueAttributes({ QueueUrl: queue.QueueUrl, Attributes: policyFor(dead) })
  expect(await queue.bodies({ MaxNumberOfMessages: 1, WaitTimeSeconds: 20 })).toEqual(['new'])
  expect(await dead.counts()).toEqual([110, 0, 0])
})

it('Deliveries that did not fail use up no receives', async () => {
  const sqs = newSqs()
  const queue = await newQueue(sqs, policyFor(await newQueue(sqs)))
  await queue.send('a')
  const [message] = await (await sdk()).queue(queue.name).receive()
  await message!.nack({ delayMs: 1, failed: false })
  expect(await queue.bodies({ WaitTimeSeconds: 5 })).toEqual(['a'])
})

it('An exhausted message behind one of its group that has receives left is delivered with it', async () => {
  const sqs = newSqs()
  const queue = await newQueue(sqs, { ...FIFO, ...policyFor(await newQueue(sqs, FIFO), 2) })
  await (await sdk()).queue(queue.name).declare({ perKey: { concurrency: 2 } })
  for (const body of 'ab') await queue.send(body, { MessageGroupId: 'g' })
  const next = async () => (await queue.receive({ MaxNumberOfMessages: 1 }))[0]
  const a = await next()
  await queue.hide(await next(), 0)
  for (const message of [a, await next()]) await queue.hide(message, 0)
  expect(await queue.bodies()).toEqual(['a', 'b'])
})

it('A dead letter of a FIFO queue is deduplicated by its id, so a program can send it back', async () => {
  const { dead, queue, messages } = await lastReceive()
  await queue.hide(messages[0], 0)
  const [letter] = await dead.receive()
  const { MessageGroupId, MessageDeduplicationId } = letter!.Attributes!
  expect(MessageDeduplicationId).toBe(letter!.MessageId)
  await queue.send(letter!.Body!, { MessageGroupId, MessageDeduplicationId })
  expect(await queue.counts()).toEqual([1, 2, 0])
})

it('Receives are counted across a chain of dead-letter queues', async () => {
  const sqs = newSqs()
  const last = await newQueue(sqs)
  const middle = await newQueue(sqs, policyFor(last, 2))
  const first = await newQueue(sqs, policyFor(middle, 2))
  await first.send('a')
  const counts = []
  for (const queue of [first, first, middle, middle, last]) {
    counts.push((await queue.receive({ VisibilityTimeout: 0 }))[0]!.Attributes!.ApproximateReceiveCount)
  }
  expect(counts.join()).toBe('1,2,3,4,5')
})

it('A moved message is new in its destination, and the task counts those that were in flight', async () => {
  const { sqs, dead, queue, messages } = await lastReceive()
  const other = await newQueue(sqs, FIFO)
  for (const message of messages) await queue.hide(message, 0)
  const [held] = await dead.receive({ MaxNumberOfMessages: 1 })
  await sqs.startMessageMoveTask({ SourceArn: dead.arn, DestinationArn: other.arn })
  await dead.hide(held, 0)
  await eventually(async () => (await other.counts())[0] === 3)
  const all = (await other.receive()).map(({ Attributes }) => Attributes!)
  const origins = all.map((each) => [each.ApproximateReceiveCount, each.DeadLetterQueueSourceArn])
  expect(origins).toEqual(new Array(3).fill(['1', undefined]))
  const { Results } = await sqs.listMessageMoveTasks({ SourceArn: dead.arn })
  expect(Results).toMatchObject([{ ApproximateNumberOfMessagesMoved: 3, ApproximateNumberOfMessagesToMove: 3 }])
})

it('A dead letter keeps the time of its first receive', async () => {
  const { dead, queue, messages } = await lastReceive()
  const { ApproximateFirstReceiveTimestamp } = messages[0]!.Attributes!
  await queue.hide(messages[0], 0)
  await eventually(() => Date.now() > Number(ApproximateFirstReceiveTimestamp) + 50)
  expect(await dead.receive()).toMatchObject([{ Attributes: { ApproximateFirstReceiveTimestamp } }])
})

it('A refused DeleteQueue of a dead-letter queue removes no policy', async () => {
  const { sqs, dead, queue } = await lastReceive()
  await (await sdk()).admin.setQueues('future.*', { deadLetter: dead.name })
  expect(await errorOf(sqs.deleteQueue({ QueueUrl: dead.QueueUrl }))).toBe('InvalidParameterValue')
  expect(await queue.attributes()).toMatchObject(policyFor(dead))
})

it.each([
  ['gone', /no longer exists/],
  ['unknown', /no source queue/],
])('A move task fails if the source of a message is %s', async (source, reason) => {
  const { sqs, dead, queue, messages } = await lastReceive()
  await queue.hide(messages[0], 0)
  if (source === 'gone') {
    await newQueue(sqs, { ...FIFO, ...policyFor(dead) })
    await sqs.deleteQueue({ QueueUrl: queue.QueueUrl })
  } else await dead.send('direct', { MessageGroupId: 'h' })
  await sqs.startMessageMoveTask({ SourceArn: dead.arn })
  const task = async () => (await sqs.listMessageMoveTasks({ SourceArn: dead.arn })).Results![0]!
  await eventually(async () => (await task()).Status !== 'RUNNING')
  expect(await task()).toMatchObject({ Status: 'FAILED', FailureReason: expect.stringMatching(reason) })
})

it('A move task fails if the source of its messages is deleted while it runs', async () => {
  const { sqs, dead, queue, messages } = await lastReceive()
  for (const message of messages) await queue.hide(message, 0)
  // The task waits for this message.
  const [held] = await dead.receive({ MaxNumberOfMessages: 1 })
  await sqs.startMessageMoveTask({ SourceArn: dead.arn })
  await sqs.deleteQueue({ QueueUrl: queue.QueueUrl })
  await dead.hide(held, 0)
  const task = async () => (await sqs.listMessageMoveTasks({ SourceArn: dead.arn })).Results![0]!
  await eventually(async () => (await task()).Status !== 'RUNNING')
  expect(await task()).toMatchObject({ Status: 'FAILED', FailureReason: expect.stringMatching(/no longer exists/) })
})
