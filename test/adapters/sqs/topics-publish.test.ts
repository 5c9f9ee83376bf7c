/** Publishing to topics of SNS. */
import { describe, expect, it } from 'vitest'
import { RawClient } from '../../../client/raw/index.ts'
import { limits } from '../../../wire/limits.ts'
import { headersText } from '../../../wire/message/header-text.ts'
import { closeAfterTest } from '../../support/close-after-test.ts'
import { endpointOf, FIFO, newName, newQueue, sqsAt, useCluster } from './cluster.ts'
import { FIFO_TOPIC, newTopic, RAW, refusalOf, snsAt } from './topics.ts'

const mesh = useCluster(3)

async function setUp(attributes: Record<string, string> = {}) {
  const [sns, sqs] = [snsAt(endpointOf(mesh())), sqsAt(endpointOf(mesh()))]
  const topic = await newTopic(sns, sqs, attributes)
  return { sns, sqs, topic, TopicArn: topic.TopicArn, client: closeAfterTest(await mesh().client('n1')) }
}

/** The published text, from either form. */
function textOf(body = ''): string {
  return body.startsWith('{"Type"') ? JSON.parse(body).Message : body
}

describe('A message', () => {
  const MessageAttributes = {
    total: { DataType: 'Number', StringValue: '21' },
    tags: { DataType: 'String.Array', StringValue: '["gift"]' },
    sizes: { DataType: 'Number.Array', StringValue: '[1]' },
    logo: { DataType: 'Binary', BinaryValue: Uint8Array.of(0, 255) },
  }

  it('arrives raw or in an envelope, in the queues whose filters it passes', async () => {
    const { topic, TopicArn } = await setUp()
    const raw = await topic.subscriber({ ...RAW, FilterPolicy: '{"tags":["gift"],"total":[21]}' })
    const [wrapped, other] = [await topic.subscriber(), await topic.subscriber({ FilterPolicy: '{"total":[1]}' })]
    const Message = 'a+b & <ü>\r\n'
    const { MessageId } = await topic.publish(Message, { Subject: 'An order', MessageAttributes })
    expect(await raw.receive()).toMatchObject([{ Body: Message, MessageAttributes }])
    const [envelope] = await wrapped.receive()
    expect(envelope!.MessageAttributes).toBeUndefined()
    expect(JSON.parse(envelope!.Body!)).toEqual({
      Type: 'Notification',
      MessageId,
      TopicArn,
      Subject: 'An order',
      Message,
      Timestamp: expect.stringMatching(/^\d{4}-.*\.\d{3}Z$/),
      MessageAttributes: {
        total: { Type: 'Number', Value: '21' },
        tags: { Type: 'String.Array', Value: '["gift"]' },
        sizes: { Type: 'Number.Array', Value: '[1]' },
        logo: { Type: 'Binary', Value: 'AP8=' },
      },
    })
    expect(await other.counts()).toEqual([0, 0, 0])
  })

  it('may have a text for each protocol, 256 KiB, and in an envelope any character', async () => {
    const { topic } = await setUp()
    const queue = await topic.subscriber()
    await topic.publish('{"default":"a","sqs":"b"}', { MessageStructure: 'json' })
    await topic.publish('{"default":"a","email":"b"}', { MessageStructure: 'json' })
    const others = ['\0\uffff', '"'.repeat(256 * 1024)]
    for (const text of others) await topic.publish(text)
    expect((await queue.bodies()).map(textOf)).toEqual(['b', 'a', ...others])
  })

  it('waits for the delay of each queue', async () => {
    const { topic } = await setUp()
    const queues = [await topic.subscriber({}, { DelaySeconds: '900' }), await topic.subscriber()]
    await topic.publish('x')
    expect(await Promise.all(queues.map((queue) => queue.counts()))).toEqual([
      [0, 0, 1],
      [1, 0, 0],
    ])
  })

  it('reaches no queue while one is full', async () => {
    const { topic, client } = await setUp()
    const [free, full] = [await topic.subscriber(RAW), await topic.subscriber()]
    await RawClient.of(client).command({
      type: 'configureQueue',
      queue: full.name,
      settings: { maxLength: 1, overflow: 'reject' },
    })
    await topic.publish('1')
    expect(await refusalOf(topic.publish('2'))).toMatch(new RegExp(`^429 Throttled.*${full.name}`))
    expect(await free.bodies()).toEqual(['1'])
  })

  it('reaches clients of the SDK, also through their own bindings', async () => {
    const { sqs, topic, client } = await setUp()
    const [subscribed, bound, behind] = [await topic.subscriber(), await newQueue(sqs), await newQueue(sqs)]
    await topic.publish('first')
    const [message] = await client.queue(subscribed.name).receive()
    expect([message!.topic, textOf(message!.body as string)]).toEqual([topic.name, 'first'])

    const [raw, exchange] = [RawClient.of(client), newName()]
    await raw.command({ type: 'bindExchange', exchange: topic.name, queue: bound.name, key: topic.name })
    await raw.command({ type: 'declareExchange', exchange, kind: 'headers' })
    await raw.command({ type: 'bindExchange', exchange: topic.name, toExchange: exchange, key: '' })
    await raw.command({
      type: 'bindExchange',
      exchange,
      queue: behind.name,
      key: '',
      arguments: headersText({ total: 21 }),
    })
    await topic.publish('second', { MessageAttributes })
    await topic.publish('third')
    expect([await bound.bodies(), await behind.bodies()]).toEqual([['second', 'third'], ['second']])
  })

  it('reaches more bindings than one message can name', async () => {
    const { sqs, topic, client } = await setUp()
    const [raw, last] = [RawClient.of(client), await newQueue(sqs)]
    const keys = Array.from({ length: limits.routingKeysMax + 1 }, (_, i) => `${i}`.padEnd(255, '-'))
    const exchange = newName()
    await raw.command({ type: 'declareExchange', exchange, kind: 'fanout' })
    await Promise.all(
      keys.map((key) => raw.command({ type: 'bindExchange', exchange: topic.name, toExchange: exchange, key })),
    )
    await raw.command({ type: 'bindExchange', exchange: topic.name, queue: last.name, key: 'last' })
    const subscribed = await topic.subscriber(RAW)
    await topic.publish('x')
    expect([await last.bodies(), await subscribed.bodies()]).toEqual([['x'], ['x']])
  })

  it('arrives once while another node changes the subscription, and the next one sees the change', async () => {
    const { sns, topic, TopicArn } = await setUp()
    const queue = await topic.subscriber()
    const other = snsAt(endpointOf(mesh(), 'n2'))
    const publish = (Message: string) => other.publish({ TopicArn, Message })
    for (let round = 0; round < 6; round++) {
      const texts = ['a', 'b', 'c', 'd'].map((each) => each + round)
      await Promise.all([queue.set('RawMessageDelivery', `${round % 2 === 0}`), ...texts.map(publish)])
      await publish('after')
      const bodies = await queue.bodies()
      expect(bodies.map(textOf).sort()).toEqual([...texts, 'after'].sort())
      expect(bodies.at(-1) === 'after').toBe(round % 2 === 0)
    }
    await sns.unsubscribe({ SubscriptionArn: queue.SubscriptionArn })
    await publish('too late')
    expect(await queue.bodies()).toEqual([])
  })
})

it('A bad entry of a batch fails alone, and a bad batch whole', async () => {
  const { sns, topic, TopicArn } = await setUp()
  const queue = await topic.subscriber(RAW)
  const batch = (...entries: object[]) =>
    sns.publishBatch({
      TopicArn,
      PublishBatchRequestEntries: entries.map((each, i) => ({ Id: `e${i}`, Message: `${i}`, ...each })),
    })
  const MessageAttributes = { n: { DataType: 'Number', StringValue: 'x' } }
  expect(await batch({}, { Message: '' }, { MessageAttributes }, {})).toMatchObject({
    Successful: [{ Id: 'e0' }, { Id: 'e3' }],
    Failed: [
      { Id: 'e1', Code: 'InvalidParameter', SenderFault: true },
      { Id: 'e2', Code: 'ParameterValueInvalid' },
    ],
  })
  const large = { Message: 'x'.repeat(128 * 1024 + 1) }
  expect(await refusalOf(batch(large, large))).toMatch(/^400 BatchRequestTooLong/)
  const heavy = { MessageAttributes: { a: { DataType: 'String', StringValue: large.Message } } }
  expect(await refusalOf(batch(heavy, heavy))).toMatch(/^400 BatchRequestTooLong/)
  expect(await refusalOf(batch({}, { Id: 'e0' }))).toMatch(/^400 BatchEntryIdsNotDistinct/)
  expect(await refusalOf(batch())).toMatch(/^400 EmptyBatchRequest/)
  expect(await queue.bodies()).toEqual(['0', '3'])
})

describe('A FIFO topic', () => {
  const ids = (MessageDeduplicationId: string, MessageGroupId = 'g') => ({ MessageDeduplicationId, MessageGroupId })

  it('keeps the order of a group in both forms, and gives rising sequence numbers', async () => {
    const { sns, topic, TopicArn } = await setUp(FIFO_TOPIC)
    const queues = [await topic.subscriber(RAW, FIFO), await topic.subscriber({}, FIFO)]
    const first = await topic.publish('0', ids('0'))
    const PublishBatchRequestEntries = ['1', '2', '1', '3'].map((n, i) => ({ Id: `e${i}`, Message: n, ...ids(n) }))
    const { Successful } = await sns.publishBatch({ TopicArn, PublishBatchRequestEntries })
    const numbers = [first, ...Successful!].map(({ SequenceNumber }) => SequenceNumber!)
    expect([numbers.length, numbers]).toEqual([5, [...new Set(numbers)].sort()])
    for (const queue of queues) {
      const got = (await queue.receive()).map(({ Body, Attributes }) => ({ text: textOf(Body), ...Attributes }))
      expect(got).toMatchObject(['0', '1', '2', '3'].map((text) => ({ text, ...ids(text) })))
    }
  })

  it('delivers no duplicate, whatever has changed, until it is created anew', async () => {
    const { sns, topic, TopicArn } = await setUp(FIFO_TOPIC)
    await topic.publish('before any subscription', ids('0'))
    const early = await topic.subscriber(RAW)
    await topic.publish('first', ids('1'))
    await early.set('RawMessageDelivery', 'false')
    const late = await topic.subscriber(RAW)
    for (const id of ['0', '1']) await topic.publish('duplicate', ids(id, 'other'))
    expect([await early.bodies(), await late.bodies()]).toEqual([['first'], []])

    await sns.deleteTopic({ TopicArn })
    await sns.createTopic({ Name: topic.name, Attributes: FIFO_TOPIC })
    await topic.subscribe(late.arn, RAW)
    await topic.publish('anew', ids('1'))
    expect(await late.bodies()).toEqual(['anew'])
  })

  it('needs a group and an id, and may deduplicate by content and within groups', async () => {
    const { sns, topic, TopicArn } = await setUp({ ...FIFO_TOPIC, FifoThroughputScope: 'MessageGroup' })
    const queue = await topic.subscriber(RAW)
    expect(await refusalOf(topic.publish('x', { MessageGroupId: 'g' }))).toMatch(
      /^400 InvalidParameter.*DeduplicationId/,
    )
    expect(await refusalOf(topic.publish('x', { MessageDeduplicationId: 'x' }))).toMatch(
      /^400 InvalidParameter.*GroupId/,
    )
    await sns.setTopicAttributes({ TopicArn, AttributeName: 'ContentBasedDeduplication', AttributeValue: 'true' })
    for (const [text, group] of ['ag', 'ag', 'ah', 'bg']) await topic.publish(text!, { MessageGroupId: group })
    expect((await queue.bodies()).sort()).toEqual(['a', 'a', 'b'])
  })
})
