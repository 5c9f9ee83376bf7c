/** The ids that SQS and SNS return: operators can look them up, and they stay the same wherever a message goes. */
import { describe, expect, it } from 'vitest'
import { closeAfterTest } from '../../support/close-after-test.ts'
import { endpointOf, FIFO, newQueue, sqsAt, useCluster } from './cluster.ts'
import { FIFO_TOPIC, newTopic, RAW, snsAt } from './topics.ts'

const mesh = useCluster()

async function clients() {
  const endpoint = endpointOf(mesh())
  return { sqs: sqsAt(endpoint), sns: snsAt(endpoint), sdk: closeAfterTest(await mesh().client('n1')) }
}

describe('the MessageId of a publish', () => {
  it('finds the copies in all queues, whatever their form and delay, and no other message', async () => {
    const { sqs, sns, sdk } = await clients()
    const topic = await newTopic(sns, sqs)
    const queues = [
      await topic.subscriber(),
      await topic.subscriber(),
      await topic.subscriber(RAW),
      await topic.subscriber(RAW, { DelaySeconds: '900' }),
    ]
    const { MessageId } = await topic.publish('first')
    const [envelope] = await queues[0]!.receive()
    expect(JSON.parse(envelope!.Body!).MessageId).toBe(MessageId)
    await topic.publish(envelope!.Body!)
    const { state, topic: name, copies } = await sdk.find(MessageId!.toUpperCase())
    expect([state, name]).toEqual(['queued', topic.name])
    const states = ['held', 'waiting', 'waiting', 'delayed']
    expect(copies.map(({ queue, state }) => `${queue} ${state}`).sort()).toEqual(
      queues.map(({ name }, i) => `${name} ${states[i]}`).sort(),
    )
  })

  it('tells the entries of a FIFO batch apart, and says when a message is gone', async () => {
    const { sqs, sns, sdk } = await clients()
    const topic = await newTopic(sns, sqs, { ...FIFO_TOPIC, ContentBasedDeduplication: 'true' })
    const queue = await topic.subscriber(RAW, FIFO)
    const PublishBatchRequestEntries = ['a', 'b'].map((Id) => ({ Id, Message: Id, MessageGroupId: Id }))
    const { Successful } = await sns.publishBatch({ TopicArn: topic.TopicArn, PublishBatchRequestEntries })
    await queue.delete((await queue.receive({ MaxNumberOfMessages: 1 }))[0])
    const found = await Promise.all(Successful!.map(({ MessageId }) => sdk.find(MessageId!)))
    expect(found.map(({ state }) => state)).toEqual(['gone', 'queued'])
  })

  it('names the copy in one queue for get and remove', async () => {
    const { sqs, sns, sdk } = await clients()
    const topic = await newTopic(sns, sqs)
    const [other, raw] = [await topic.subscriber(), await topic.subscriber(RAW)]
    const id = (await topic.publish('event')).MessageId!
    expect(await sdk.queue(raw.name).get(id)).toMatchObject({ body: 'event' })
    expect(await sdk.queue(other.name).remove(id)).toBe(true)
    expect((await sdk.find(id)).copies).toMatchObject([{ queue: raw.name }])
    const unknown = id.slice(0, -1) + (id.endsWith('0') ? '1' : '0')
    expect(await sdk.find(unknown)).toEqual({ state: 'unknown', copies: [] })
    expect(await sdk.queue(raw.name).get(unknown)).toBeUndefined()
  })
})

describe('the MessageId of a receive', () => {
  it.each(['sent', 'raw', 'envelope'])('stays the same through moves, dead letters and redrives: %s', async (form) => {
    const { sqs, sns, sdk } = await clients()
    const [topic, second, dead] = [await newTopic(sns, sqs), await newQueue(sqs), await newQueue(sqs)]
    const RedrivePolicy = JSON.stringify({ deadLetterTargetArn: dead.arn, maxReceiveCount: 1 })
    const third = await newQueue(sqs, { RedrivePolicy })
    const first = await topic.subscriber(form === 'raw' ? RAW : {})
    await topic.subscriber(form === 'raw' ? RAW : {})
    await (form === 'sent' ? first.send('job') : topic.publish('event'))
    const seenIn = async (queue: typeof dead) =>
      (await queue.receive({ VisibilityTimeout: 0 })).map(({ MessageId, Body }) => ({ MessageId, Body }))
    const original = await seenIn(first)
    expect(original).toHaveLength(1)
    await sdk.queue(first.name).move({ to: second.name })
    expect(await seenIn(second)).toEqual(original)
    await sdk.queue(second.name).move({ to: third.name })
    expect(await seenIn(third)).toEqual(original)
    expect(await seenIn(dead)).toEqual(original)
    await sdk.queue(dead.name).redrive()
    expect(await seenIn(third)).toEqual(original)
    await sdk.queue(dead.name).move({ to: second.name })
    expect(await seenIn(second)).toEqual(original)
  })

  it('differs between two copies of a publish that were moved into one queue', async () => {
    const { sqs, sns, sdk } = await clients()
    const topic = await newTopic(sns, sqs)
    const [one, other] = [await topic.subscriber(RAW), await topic.subscriber(RAW)]
    await topic.publish('event')
    await sdk.queue(one.name).move({ to: other.name })
    expect(new Set((await other.receive()).map(({ MessageId }) => MessageId)).size).toBe(2)
  })
})
