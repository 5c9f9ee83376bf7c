/** Sending, receiving and deleting, with Amazon's SDK. */

import { describe, expect, it } from 'vitest'
import { RawClient } from '../../../client/raw/index.ts'
import { closeAfterTest } from '../../support/close-after-test.ts'
import { eventually } from '../../support/eventually.ts'
import { endpointOf, errorOf, FIFO, newName, newQueue, queueAt, sqsAt, useCluster } from './cluster.ts'

const mesh = useCluster()
const newSqs = () => sqsAt(endpointOf(mesh()))
const WAIT = { WaitTimeSeconds: 20 }
const text = (StringValue: string, DataType = 'String') => ({ DataType, StringValue })

describe('A message', () => {
  it('arrives with its exact text, attributes and id', async () => {
    const queue = await newQueue(newSqs())
    const MessageAttributes = {
      town: text('Zürich <&>'),
      small: text('1.5', 'Number'),
      padded: text('1.50', 'Number.price'),
      huge: text('12345678901234567891', 'Number'),
      logo: { DataType: 'Binary.png', BinaryValue: Uint8Array.of(0, 255) },
    }
    const sent = await queue.send('\ufeff a\r\n🚂', {
      MessageAttributes,
      MessageSystemAttributes: { AWSTraceHeader: text('Root=1') },
    })
    const [message] = await queue.receive()
    expect(message).toMatchObject({ Body: '\ufeff a\r\n🚂', MessageId: sent.MessageId, MessageAttributes })
    expect(message!.MD5OfMessageAttributes).toBe(sent.MD5OfMessageAttributes)
    expect(message!.Attributes).toMatchObject({ AWSTraceHeader: 'Root=1', ApproximateReceiveCount: '1' })
  })

  it('has the MD5 of the attributes that were asked for', async () => {
    const queue = await newQueue(newSqs())
    const alone = await queue.send('x', { MessageAttributes: { 'a.b': text('v') }, DelaySeconds: 900 })
    await queue.send('x', { MessageAttributes: { 'a.b': text('v'), c: text('v') } })
    const [message] = await queue.receive({ MessageAttributeNames: ['a.*'] })
    expect(Object.keys(message!.MessageAttributes!)).toEqual(['a.b'])
    expect([message!.MD5OfMessageAttributes, alone.MD5OfMessageAttributes]).toEqual(
      Array(2).fill('776ff9b71c5bb92776d4c256f9787aad'),
    )
  })

  it.each([
    ['InvalidMessageContents', 'a\0', {}],
    ['InvalidMessageContents', 'half \ud83d', {}],
    ['MissingParameter', '', {}],
    ['InvalidParameterValue', 'é'.repeat(513), {}],
    ['InvalidParameterValue', 'x', { DelaySeconds: 901 }],
    ['InvalidParameterValue', 'x', { MessageDeduplicationId: 'id' }],
    ['InvalidParameterValue', 'x', { MessageAttributes: { 'AWS.a': text('v') } }],
    ['InvalidParameterValue', 'x', { MessageAttributes: { a: text('one', 'Number') } }],
    ['InvalidParameterValue', 'x', { MessageAttributes: { a: text('x'.repeat(1020)) } }],
  ])('is refused with %s, case %#', async (code, body, more) => {
    const queue = await newQueue(newSqs(), { MaximumMessageSize: '1024' })
    expect([await errorOf(queue.send(body, more)), await queue.counts()]).toEqual([code, [0, 0, 0]])
  })

  it('fails alone in a batch', async () => {
    const sqs = newSqs()
    const { QueueUrl, receive, counts } = await newQueue(sqs)
    const sent = await sqs.sendMessageBatch({
      QueueUrl,
      Entries: ['a', '\0', 'c'].map((MessageBody, i) => ({ Id: `e${i}`, MessageBody })),
    })
    expect(sent.Failed).toMatchObject([{ Id: 'e1', Code: 'InvalidMessageContents', SenderFault: true }])
    const handles = ['nonsense', ...(await receive()).map(({ ReceiptHandle }) => ReceiptHandle)]
    const deleted = await sqs.deleteMessageBatch({
      QueueUrl,
      Entries: handles.map((ReceiptHandle, i) => ({ Id: `e${i}`, ReceiptHandle })),
    })
    expect(deleted).toMatchObject({
      Successful: [{ Id: 'e1' }, { Id: 'e2' }],
      Failed: [{ Id: 'e0', Code: 'ReceiptHandleIsInvalid' }],
    })
    expect(await counts()).toEqual([0, 0, 0])
  })
})

describe('A visibility timeout', () => {
  it('can be shortened, and the message keeps the time of its first receive', async () => {
    const queue = await newQueue(newSqs(), { VisibilityTimeout: '43200' })
    await queue.send('job')
    const [first] = await queue.receive()
    expect(await queue.bodies()).toEqual([])
    const startMs = performance.now()
    await queue.hide(first, 1)
    const [second] = await queue.receive(WAIT)
    expect(performance.now() - startMs).toBeGreaterThan(500)
    expect(second!.Attributes).toEqual({ ...first!.Attributes, ApproximateReceiveCount: '2' })
  })

  it('does not keep the latest handle from deleting, except in a FIFO queue', async () => {
    const results = []
    for (const attributes of [{}, FIFO]) {
      const queue = await newQueue(newSqs(), attributes)
      await queue.send('job', { MessageGroupId: 'g' })
      const [message] = await queue.receive({ VisibilityTimeout: 0 })
      results.push([await errorOf(queue.delete(message)), await queue.counts()])
    }
    expect(results).toEqual([
      ['no error', [0, 0, 0]],
      ['InvalidParameterValue', [1, 0, 0]],
    ])
  })

  it('ends in the dead-letter queue after maxReceiveCount receives', async () => {
    const dead = await newQueue(newSqs())
    const queue = await newQueue(newSqs(), {
      RedrivePolicy: JSON.stringify({ deadLetterTargetArn: dead.arn, maxReceiveCount: '2' }),
    })
    const { MessageId } = await queue.send('poison')
    const receives = [
      await queue.bodies({ VisibilityTimeout: 0 }),
      await queue.bodies({ VisibilityTimeout: 0 }),
      await queue.bodies(),
    ]
    expect(receives).toEqual([['poison'], ['poison'], []])
    const Attributes = { DeadLetterQueueSourceArn: queue.arn, ApproximateReceiveCount: '3' }
    expect(await dead.receive()).toMatchObject([{ MessageId, Attributes }])
  })
})

it('A receipt handle fits neither another queue nor the successor of its own', async () => {
  const sqs = newSqs()
  const [queue, other] = [await newQueue(sqs), await newQueue(sqs)]
  await queue.send('job')
  const [message] = await queue.receive()
  expect([await errorOf(other.delete(message)), await queue.counts()]).toEqual(['ReceiptHandleIsInvalid', [0, 1, 0]])
  await sqs.deleteQueue({ QueueUrl: queue.QueueUrl })
  await sqs.createQueue({ QueueName: queue.name })
  expect(await errorOf(queue.delete(message))).toBe('ReceiptHandleIsInvalid')
})

it('A long poll ends with its socket, and takes no later message', async () => {
  const sqs = newSqs()
  const queue = await newQueue(sqs)
  const client = closeAfterTest(await mesh().client('n1'))
  const waiting = async () => (await client.queue(queue.name).consumers()).length
  const controller = new AbortController()
  const poll = errorOf(sqs.receiveMessage({ QueueUrl: queue.QueueUrl, ...WAIT }, { abortSignal: controller.signal }))
  await eventually(async () => (await waiting()) === 1)
  controller.abort()
  expect(await poll).toBe('AbortError')
  await queue.send('job')
  expect(await queue.receive(WAIT)).toMatchObject([{ Body: 'job', Attributes: { ApproximateReceiveCount: '1' } }])
})

it('A receive without WaitTimeSeconds waits as long as its queue says', async () => {
  const queue = await newQueue(newSqs(), { ReceiveMessageWaitTimeSeconds: '20' })
  const poll = queue.bodies()
  await queue.send('job', { DelaySeconds: 1 })
  expect(await poll).toEqual(['job'])
})

describe('A FIFO queue', () => {
  it('drops a duplicate by its body, unless it has an id of its own', async () => {
    const queue = await newQueue(newSqs(), FIFO)
    for (const body of ['a', 'b', 'a']) await queue.send(body, { MessageGroupId: 'g' })
    await queue.send('a', { MessageGroupId: 'g', MessageDeduplicationId: 'own' })
    expect(await queue.bodies()).toEqual(['a', 'b', 'a'])
  })

  it('gives several messages of a group at once, and no more until all are settled', async () => {
    const queue = await newQueue(newSqs(), FIFO)
    const sent = []
    for (const body of ['a1', 'a2', 'a3', 'b1']) sent.push(await queue.send(body, { MessageGroupId: body[0] }))
    const [a1, a2] = await queue.receive({ MaxNumberOfMessages: 2 })
    expect([a1, a2].map((each) => each!.Attributes!.SequenceNumber)).toEqual(
      sent.slice(0, 2).map((each) => each.SequenceNumber),
    )
    expect(BigInt(sent[0]!.SequenceNumber!)).toBeLessThan(BigInt(sent[1]!.SequenceNumber!))
    await queue.hide(a2, 0)
    expect(await queue.bodies()).toEqual(['b1'])
    await queue.hide(a1, 0)
    expect(await queue.bodies()).toEqual(['a1', 'a2', 'a3'])
  })

  it.each([
    ['queue', ['a']],
    ['messageGroup', ['a', 'c']],
  ])('drops duplicates within the scope %s', async (DeduplicationScope, expected) => {
    const queue = await newQueue(newSqs(), { FifoQueue: 'true', DeduplicationScope })
    const send = (body: string, MessageGroupId: string) =>
      queue.send(body, { MessageGroupId, MessageDeduplicationId: 'id' })
    const [first, second] = [await send('a', 'g'), await send('b', 'g'), await send('c', 'h')]
    expect([second.MessageId, await queue.bodies()]).toEqual([first.MessageId, expected])
  })

  it('repeats a receive with its ReceiveRequestAttemptId', async () => {
    const queue = await newQueue(newSqs(), FIFO)
    await queue.send('job', { MessageGroupId: 'g' })
    const first = await queue.receive({ ReceiveRequestAttemptId: 'one' })
    expect([first.length, await queue.receive({ ReceiveRequestAttemptId: 'two' })]).toEqual([1, []])
    expect(await queue.receive({ ReceiveRequestAttemptId: 'one' })).toEqual(first)
  })

  it('does not give back the messages of an aborted receive, if its repetition may have them', async () => {
    const queue = await newQueue(newSqs(), FIFO)
    await queue.send('job', { MessageGroupId: 'g' })
    const [message] = await queue.receive({ ReceiveRequestAttemptId: 'one' })
    const raw = RawClient.of(closeAfterTest(await mesh().client('n1')))
    const late = { queue: queue.name, max: 1, waitMs: 0, visibilityTimeoutMs: 600_000, requestId: 'one' }
    expect(await raw.sqsReceive(late, AbortSignal.abort())).toHaveLength(1)
    await raw.command({ type: 'countQueue', queue: queue.name })
    expect([await queue.bodies(), await errorOf(queue.delete(message))]).toEqual([[], 'no error'])
  })

  it('refuses a shorter delay while it would let a message overtake a delayed one', async () => {
    const sqs = newSqs()
    const { QueueUrl, send } = await newQueue(sqs, { ...FIFO, DelaySeconds: '800' })
    const delay = (DelaySeconds: string) => errorOf(sqs.setQueueAttributes({ QueueUrl, Attributes: { DelaySeconds } }))
    await send('first', { MessageGroupId: 'g' })
    expect([await delay('0'), await delay('800'), await delay('900')]).toEqual([
      'InvalidAttributeValue',
      'no error',
      'no error',
    ])
    await sqs.purgeQueue({ QueueUrl })
    expect(await delay('0')).toBe('no error')
  })
})

it('In a standard queue, a message group holds nothing back', async () => {
  const queue = await newQueue(newSqs())
  for (const body of ['a', 'b']) await queue.send(body, { MessageGroupId: 'tenant' })
  expect([await queue.bodies({ MaxNumberOfMessages: 1 }), await queue.bodies()]).toEqual([['a'], ['b']])
})

describe('Other clients', () => {
  it('get the text and the attributes, and see what is in flight', async () => {
    const queue = await newQueue(newSqs())
    const client = closeAfterTest(await mesh().client('n1'))
    const { MessageId } = await queue.send('held')
    await queue.receive()
    await queue.send('hello', { MessageAttributes: { n: text('7', 'Number'), s: text('7') } })
    expect(await client.queue(queue.name).receive()).toMatchObject([{ body: 'hello', headers: { n: 7, s: '7' } }])
    expect((await client.find(MessageId!)).copies).toMatchObject([{ state: 'held', client: 'detached' }])
  })

  it('send values, bytes and headers to a client of SQS', async () => {
    const client = closeAfterTest(await mesh().client('n1'))
    const native = client.queue(newName('.with.dots'))
    await native.declare()
    await native.send({ order: 7 }, { headers: { n: 1.5, flag: true, 'a b': 'left out', none: null } })
    await native.send(Uint8Array.of(255, 0))
    const [value, bytes] = await queueAt(newSqs(), native.name).receive()
    expect([value!.Body, value!.MessageAttributes]).toEqual([
      '{"order":7}',
      { n: text('1.5', 'Number'), flag: text('true') },
    ])
    expect([bytes!.Body, bytes!.MessageAttributes]).toEqual(['/wA=', { 'meshmq.encoding': text('base64') }])
  })

  it('may store invalid attributes, which count as the defaults', async () => {
    const queue = await newQueue(newSqs())
    const raw = RawClient.of(closeAfterTest(await mesh().client('n1')))
    const values = { DelaySeconds: 'soon', ReceiveMessageWaitTimeSeconds: '-1' }
    await raw.command({ type: 'configureQueue', queue: queue.name, settings: { protocol: { name: 'sqs', values } } })
    await queue.send('job')
    expect(await queue.bodies()).toEqual(['job'])
  })

  it('limit the length of a queue, and a batch that it refuses is throttled as a whole', async () => {
    const sqs = newSqs()
    const { name, QueueUrl } = await newQueue(sqs)
    await closeAfterTest(await mesh().client('n1'))
      .queue(name)
      .declare({ maxLength: 0, overflow: 'reject' })
    expect(await errorOf(sqs.sendMessageBatch({ QueueUrl, Entries: [{ Id: 'a', MessageBody: 'x' }] }))).toBe(
      'RequestThrottled',
    )
  })
})
