/** Publishing to topics of SNS. */
import { verify, X509Certificate } from 'node:crypto'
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
      SignatureVersion: '1',
      Signature: expect.any(String),
      SigningCertURL: expect.any(String),
      UnsubscribeURL: `${endpointOf(mesh())}/?Action=Unsubscribe&SubscriptionArn=${wrapped.SubscriptionArn}`,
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

  it('may have the MaximumMessageSize of its topic, alone or as a batch', async () => {
    const { sns, topic, TopicArn } = await setUp({ MaximumMessageSize: `${2 ** 20}` })
    const queues = [await topic.subscriber(RAW), await topic.subscriber()]
    const batch = (Message: string) =>
      sns.publishBatch({ TopicArn, PublishBatchRequestEntries: ['a', 'b'].map((Id) => ({ Id, Message })) })
    await topic.publish('"'.repeat(2 ** 20))
    await batch('x'.repeat(2 ** 19))
    for (const queue of queues)
      expect((await queue.bodies()).map((body) => textOf(body).length)).toEqual([2 ** 20, 2 ** 19, 2 ** 19])
    await sns.setTopicAttributes({ TopicArn, AttributeName: 'MaximumMessageSize', AttributeValue: '1024' })
    expect(await refusalOf(topic.publish('x'.repeat(1025)))).toMatch(
      /^400 InvalidParameter.*MaximumMessageSize is 1024/,
    )
    expect(await refusalOf(batch('x'.repeat(513)))).toMatch(/^400 BatchRequestTooLong/)
  })

  it('has the trace header of its request, in both forms and from a batch', async () => {
    const { sns, topic, TopicArn } = await setUp()
    const queues = [await topic.subscriber(RAW), await topic.subscriber()]
    const AWSTraceHeader = 'Root=1-00000001-000000000000000000000002;Sampled=1'
    sns.middlewareStack.add(
      (next) => (call) => {
        Object.assign((call.request as { headers: object }).headers, { 'X-Amzn-Trace-Id': AWSTraceHeader })
        return next(call)
      },
      { step: 'build' },
    )
    await topic.publish('alone')
    await sns.publishBatch({ TopicArn, PublishBatchRequestEntries: [{ Id: 'a', Message: 'batched' }] })
    for (const queue of queues)
      expect(await queue.receive()).toMatchObject(Array(2).fill({ Attributes: { AWSTraceHeader } }))
  })

  it.each([
    ['1', 'sha1', undefined],
    ['2', 'sha256', 'Zürich'],
  ])(
    'has a signature of version %s, whose certificate every node serves',
    async (SignatureVersion, digest, Subject) => {
      const { topic, TopicArn } = await setUp({ SignatureVersion })
      const queue = await topic.subscriber()
      const { MessageId } = await topic.publish('ü', { Subject })
      const { Signature, SigningCertURL, Timestamp } = JSON.parse((await queue.bodies())[0]!)
      const url = endpointOf(mesh(), 'n2') + new URL(SigningCertURL).pathname
      const certificate = new X509Certificate(await (await fetch(url)).text())
      const fields = { Message: 'ü', MessageId, ...(Subject && { Subject }), Timestamp, TopicArn, Type: 'Notification' }
      const text = Buffer.from(`${Object.entries(fields).flat().join('\n')}\n`)
      expect(verify(digest, text, certificate.publicKey, Buffer.from(Signature, 'base64'))).toBe(true)
      expect(certificate.verify(certificate.publicKey)).toBe(true)
      expect((await fetch(url.replace('.pem', '0.pem'))).status).toBe(404)
    },
  )

  it('keeps its envelope when it becomes a dead letter', async () => {
    const { sqs, topic } = await setUp()
    const dead = await newQueue(sqs)
    const RedrivePolicy = JSON.stringify({ deadLetterTargetArn: dead.arn, maxReceiveCount: 1 })
    const queue = await topic.subscriber({}, { RedrivePolicy })
    await topic.publish('x')
    const [body] = await queue.bodies({ VisibilityTimeout: 0 })
    expect(body).toContain(queue.SubscriptionArn)
    expect(await dead.bodies({ WaitTimeSeconds: 20 })).toEqual([body])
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

it('A bad entry fails alone, but one with bad attributes or a bad structure fails its batch', async () => {
  const { sns, topic, TopicArn } = await setUp()
  const queue = await topic.subscriber(RAW)
  const batch = (...entries: object[]) =>
    sns.publishBatch({
      TopicArn,
      PublishBatchRequestEntries: entries.map((each, i) => ({ Id: `e${i}`, Message: `${i}`, ...each })),
    })
  const MessageAttributes = { n: { DataType: 'Number', StringValue: 'x' } }
  expect(await refusalOf(batch({}, { MessageStructure: 'json' }))).toMatch(/^400 InvalidParameter/)
  expect(await refusalOf(batch({}, { MessageAttributes }))).toMatch(/^400 ParameterValueInvalid/)
  expect(await refusalOf(batch({ MessageAttributes: { a: { StringValue: 'x' } } }))).toMatch(/^400 ValidationError/)
  expect(await batch({}, {}, { Message: '' })).toMatchObject({
    Failed: [{ Id: 'e2', Code: 'InvalidParameter', SenderFault: true }],
    Successful: [{ Id: 'e0' }, { Id: 'e1' }],
  })
  const large = { Message: 'x'.repeat(128 * 1024 + 1) }
  expect(await refusalOf(batch(large, large))).toMatch(/^400 BatchRequestTooLong/)
  const heavy = { MessageAttributes: { a: { DataType: 'String', StringValue: large.Message } } }
  expect(await refusalOf(batch(heavy, heavy))).toMatch(/^400 BatchRequestTooLong/)
  expect(await refusalOf(batch({}, { Id: 'e0' }))).toMatch(/^400 BatchEntryIdsNotDistinct/)
  expect(await refusalOf(batch())).toMatch(/^400 EmptyBatchRequest/)
  expect(await queue.bodies()).toEqual(['0', '1'])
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

  it('puts the sequence number of the publish and the subscription into each envelope', async () => {
    const { sns, topic, TopicArn } = await setUp(FIFO_TOPIC)
    const raw = await topic.subscriber(RAW, FIFO)
    const queues = [await topic.subscriber({}, FIFO), await topic.subscriber()]
    const PublishBatchRequestEntries = ['1', '2'].map((Id) => ({ Id, Message: Id, ...ids(Id) }))
    const first = await topic.publish('0', ids('0'))
    const { Successful } = await sns.publishBatch({ TopicArn, PublishBatchRequestEntries })
    expect((await raw.receive())[0]!.Attributes!.SequenceNumber).not.toBe(first.SequenceNumber)
    for (const { name, receive, SubscriptionArn } of queues) {
      const messages = await receive()
      const UnsubscribeURL = expect.stringContaining(SubscriptionArn)
      expect(messages.map(({ Body }) => JSON.parse(Body!))).toMatchObject(
        [first, ...Successful!].map(({ SequenceNumber }) => ({ SequenceNumber, UnsubscribeURL })),
      )
      expect(messages[0]!.Body).not.toContain('Signature')
      expect(messages[0]!.Attributes!.MessageGroupId).toBe(name.endsWith('.fifo') ? 'g' : undefined)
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
