/** A batch for a FIFO queue or topic keeps the order of its groups, also if the cluster refuses entries. */
import { describe, expect, it } from 'vitest'
import { closeAfterTest } from '../../support/close-after-test.ts'
import { endpointOf, errorOf, FIFO, newQueue, sqsAt, useCluster } from './cluster.ts'
import { FIFO_TOPIC, newTopic, RAW, snsAt } from './topics.ts'

const mesh = useCluster()

type Entry = readonly [body: string, group: string, deduplicationId?: string]

function entriesOf(entries: readonly Entry[]) {
  return entries.map(([body, MessageGroupId, id], i) => {
    const MessageDeduplicationId = id ?? body.slice(0, 2)
    return { Id: `e${i}`, MessageBody: body, Message: body, MessageGroupId, MessageDeduplicationId }
  })
}

async function toQueue() {
  const sqs = sqsAt(endpointOf(mesh()))
  const queue = await newQueue(sqs, FIFO)
  const send = (...all: Entry[]) => sqs.sendMessageBatch({ QueueUrl: queue.QueueUrl, Entries: entriesOf(all) })
  return { queue, send }
}

async function toTopic() {
  const sns = snsAt(endpointOf(mesh()))
  const { TopicArn, subscriber } = await newTopic(sns, sqsAt(endpointOf(mesh())), FIFO_TOPIC)
  // With an envelope for another queue, each entry is two messages.
  const [queue] = [await subscriber(RAW, FIFO), await subscriber({}, FIFO)]
  const send = (...all: Entry[]) => sns.publishBatch({ TopicArn, PublishBatchRequestEntries: entriesOf(all) })
  return { queue, send }
}

describe.each([
  ['queue', toQueue],
  ['topic', toTopic],
])('A batch for a FIFO %s', (kind, create) => {
  it('stores no entry behind a refused one of its group, so a retry keeps the order', async () => {
    const { queue, send } = await create()
    const client = closeAfterTest(await mesh().client('n1'))
    await client.admin.setQueues(queue.name, { maxBytes: 4_000, overflow: 'reject' })
    const large = 'a2'.padEnd(5_000, '.')
    const { Successful, Failed } = await send(['a1', 'a'], [large, 'a'], ['b1', 'b'], ['a3', 'a'])
    expect(Successful!.map(({ Id }) => Id)).toEqual(['e0', 'e2'])
    expect(Failed!.map(({ Id, SenderFault }) => `${Id} ${SenderFault}`)).toEqual(['e1 false', 'e3 false'])
    expect(await errorOf(send([large, 'a'], ['a3', 'a']))).toMatch(/Throttled/)
    await client.admin.setQueues(queue.name, { maxBytes: 100_000, overflow: 'reject' })
    await send([large, 'a'], ['a3', 'a'])
    expect((await queue.bodies()).filter((body) => body !== 'b1')).toEqual(['a1', large, 'a3'])
  })

  it('fails an invalid entry alone, and stores the others in one log entry', async () => {
    const { queue, send } = await create()
    const { Successful, Failed } = await send(['a1', 'a'], ['a2', 'a', 'has a space'], ['a3', 'a'], ['a4', 'a'])
    expect(Failed).toMatchObject([{ Id: 'e1', SenderFault: true }])
    const numbers = Successful!.map(({ SequenceNumber }) => SequenceNumber!)
    expect(new Set(numbers.map((number) => BigInt(number) >> 32n)).size).toBe(1)
    const received = await queue.receive()
    expect(received.map(({ Body }) => Body)).toEqual(['a1', 'a3', 'a4'])
    if (kind === 'queue') expect(received.map(({ Attributes }) => Attributes!.SequenceNumber)).toEqual(numbers)
    if (kind === 'queue') expect(Successful).toMatchObject(received.map(({ MessageId }) => ({ MessageId })))
  })

  it('stores a duplicate once, be it of the same batch or of an earlier one', async () => {
    const { queue, send } = await create()
    expect((await send(['a1', 'a'], ['again', 'a', 'a1'], ['a2', 'a'])).Successful).toHaveLength(3)
    expect((await send(['a2', 'a'], ['a3', 'a'], ['a1', 'a'])).Successful).toHaveLength(3)
    expect(await queue.bodies()).toEqual(['a1', 'a2', 'a3'])
  })
})
