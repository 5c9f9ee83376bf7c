/** Redeliveries, late calls and details of responses in which Amazon's SQS is stricter or more lenient than moto. */
import { get } from 'node:http'
import { expect, it } from 'vitest'
import { closeAfterTest } from '../../support/close-after-test.ts'
import { eventually } from '../../support/eventually.ts'
import { endpointOf, errorOf, FIFO, newQueue, sqsAt, useCluster } from './cluster.ts'
import { FIFO_TOPIC, newTopic, RAW, snsAt } from './topics.ts'

const mesh = useCluster()
const newSqs = () => sqsAt(endpointOf(mesh()))
const ONE = { MaxNumberOfMessages: 1 }
const AT_ONCE = { VisibilityTimeout: 0 }
const GROUP = { MessageGroupId: 'g' }

const policyFor = (deadLetterTargetArn: string) => ({
  RedrivePolicy: JSON.stringify({ deadLetterTargetArn, maxReceiveCount: 1 }),
})

async function withDeadLetterQueue(attributes = {}) {
  const dead = await newQueue(newSqs(), attributes)
  return { dead, queue: await newQueue(newSqs(), { ...attributes, ...policyFor(dead.arn) }) }
}

it.each([{}, GROUP])('A message of a standard queue goes to the back after three receives: %j', async (more) => {
  const queue = await newQueue(newSqs())
  for (const body of ['bad', 'good']) await queue.send(body, more)
  const bodies = []
  for (let i = 0; i < 4; i++) bodies.push(...(await queue.bodies({ ...ONE, ...AT_ONCE })))
  expect(bodies).toEqual(['bad', 'bad', 'bad', 'good'])
})

it('An earlier handle hides, releases and deletes a message of a standard queue', async () => {
  const queue = await newQueue(newSqs())
  await queue.send('job')
  const [first] = await queue.receive(AT_ONCE)
  await queue.receive()
  const counts = []
  for (const call of [() => queue.hide(first, 0), () => queue.hide(first, 600), () => queue.delete(first)]) {
    await call()
    counts.push((await queue.counts()).join())
  }
  expect(counts).toEqual(['1,0,0', '0,1,0', '0,0,0'])
  expect(await errorOf(queue.hide(first, 600))).toBe('InvalidParameterValue')
})

it.each([
  ['removes the dead letter of a standard queue', {}, ['no error', 'no error', 0]],
  ['fails in a FIFO queue, and the dead letter stays', FIFO, ['MessageNotInflight', 'InvalidParameterValue', 1]],
])('A late deletion %s', async (_, attributes, expected) => {
  const { queue, dead } = await withDeadLetterQueue(attributes)
  await queue.send('job', GROUP)
  const [message] = await queue.receive(AT_ONCE)
  const errors = [await errorOf(queue.hide(message, 600)), await errorOf(queue.delete(message))]
  expect([...errors, (await dead.counts())[0]]).toEqual(expected)
})

it('A retry in a FIFO group does not wait for the rest of its batch', async () => {
  const queue = await newQueue(newSqs(), { ...FIFO, VisibilityTimeout: '3600' })
  for (const body of ['a', 'b', 'c']) await queue.send(body, GROUP)
  await queue.hide((await queue.receive({ MaxNumberOfMessages: 2 }))[0], 0)
  expect(await queue.bodies()).toEqual(['a'])
})

it('A FIFO dead-letter queue holds back a group while one of its messages is in flight', async () => {
  const { queue, dead } = await withDeadLetterQueue(FIFO)
  for (const body of ['a1', 'a2', 'b1']) await queue.send(body, { MessageGroupId: body[0] })
  await queue.receive(AT_ONCE)
  expect([await dead.bodies(ONE), await dead.bodies()]).toEqual([['a1'], ['b1']])
})

it('A purge frees the deduplication ids of its queue', async () => {
  const { QueueUrl, send, bodies } = await newQueue(newSqs(), FIFO)
  await send('job', GROUP)
  await newSqs().purgeQueue({ QueueUrl })
  for (let i = 0; i < 2; i++) await send('job', GROUP)
  expect(await bodies()).toEqual(['job'])
})

it.each(['MessageGroupId', 'MessageDeduplicationId'])(
  'A FIFO batch fails whole if an entry has no %s',
  async (name) => {
    const { QueueUrl, counts } = await newQueue(newSqs(), { FifoQueue: 'true' })
    const entry = { Id: 'a', MessageBody: 'job', MessageDeduplicationId: 'a', ...GROUP }
    const sending = newSqs().sendMessageBatch({ QueueUrl, Entries: [entry, { ...entry, Id: 'b', [name]: undefined }] })
    await expect(sending).rejects.toMatchObject({
      name: 'InvalidParameterValue',
      __type: 'com.amazonaws.sqs#InvalidParameterValueException',
    })
    expect(await counts()).toEqual([0, 0, 0])
  },
)

it('The name of a message attribute may have letters of any alphabet', async () => {
  const queue = await newQueue(newSqs())
  const MessageAttributes = { 'größe.大小': { DataType: 'String', StringValue: 'L' } }
  await queue.send('job', { MessageAttributes })
  expect(await queue.receive()).toMatchObject([{ MessageAttributes }])
})

it('The trace header of a request arrives with its message', async () => {
  const { QueueUrl, receive } = await newQueue(newSqs())
  const headers = { 'x-amzn-trace-id': 'Root=1-a-b' }
  await (await fetch(QueueUrl, { method: 'POST', headers, body: 'Action=SendMessage&MessageBody=job' })).text()
  expect(await receive()).toMatchObject([{ Attributes: { AWSTraceHeader: 'Root=1-a-b' } }])
})

it.each([
  ['ReceiveMessage', '<ReceiveMessageResult/>'],
  ['SendMessage', '<Detail/></Error>'],
])('The XML response to %s without parameters has %s', async (action, part) => {
  const { QueueUrl } = await newQueue(newSqs())
  expect(await (await fetch(QueueUrl, { method: 'POST', body: `Action=${action}` })).text()).toContain(part)
})

it('A redrive policy may name its own queue, and then messages stay', async () => {
  const [sqs, queue] = [newSqs(), await newQueue(newSqs())]
  const Attributes = { ...policyFor(queue.arn), KmsDataKeyReusePeriodSeconds: '300' }
  await sqs.setQueueAttributes({ QueueUrl: queue.QueueUrl, Attributes })
  await sqs.createQueue({ QueueName: queue.name, Attributes })
  await queue.send('job')
  await queue.receive(AT_ONCE)
  expect(await queue.attributes()).toMatchObject({ ...policyFor(queue.arn), ApproximateNumberOfMessages: '1' })
  await sqs.setQueueAttributes({ QueueUrl: queue.QueueUrl, Attributes: { RedrivePolicy: '' } })
  expect(Object.keys(await queue.attributes()).filter((name) => name in Attributes)).toEqual([])
})

it('A move task names its source in its handle, and its destination also after that is deleted', async () => {
  const [sqs, { dead }, target] = [newSqs(), await withDeadLetterQueue(FIFO), await newQueue(newSqs(), FIFO)]
  await dead.send('keeps the task waiting', GROUP)
  await dead.receive({ VisibilityTimeout: 3600 })
  const arns = { SourceArn: dead.arn, DestinationArn: target.arn }
  const { TaskHandle } = await sqs.startMessageMoveTask(arns)
  expect(JSON.parse(atob(TaskHandle!))).toMatchObject({ sourceArn: dead.arn })
  expect(await errorOf(sqs.cancelMessageMoveTask({ TaskHandle: btoa('null') }))).toBe('InvalidParameterValue')
  await sqs.deleteQueue({ QueueUrl: target.QueueUrl })
  expect((await sqs.listMessageMoveTasks({ SourceArn: dead.arn })).Results).toMatchObject([
    { ...arns, Status: 'FAILED', FailureReason: 'AWS.SimpleQueueService.NonExistentQueue' },
  ])
})

it.each([
  [200, '?Action=ListQueues', {}],
  [404, '', {}],
  [403, '?Action=ListQueues', { 'user-agent': 'Mozilla/5.0' }],
  [403, '?Action=ListQueues', { 'sec-fetch-site': 'cross-site' }],
  [403, '?Action=ListQueues', { host: 'pages.example' }],
])('A signed GET to an open cluster gets %i: /%s %j', async (status, query, more) => {
  const authorization = `AWS4-HMAC-SHA256 Credential=any/20260101/eu-west-1/sqs/aws4_request, SignedHeaders=host;x-amz-date, Signature=${'0'.repeat(64)}`
  const headers = { authorization, 'x-amz-date': '20260101T000000Z', ...more }
  const found = await new Promise((resolve, reject) => {
    get(`${endpointOf(mesh())}/${query}`, { headers, agent: false }, (response) =>
      resolve(response.resume().statusCode),
    ).on('error', reject)
  })
  expect(found).toBe(status)
})

it('The query protocol answers in JSON if a request accepts nothing else', async () => {
  const { QueueUrl, arn } = await newQueue(newSqs())
  const post = (body: string, accept = 'application/json') =>
    fetch(QueueUrl, { method: 'POST', headers: { accept }, body })
  const resultOf = async (action: string, more = '') =>
    JSON.parse(await (await post(`Action=${action}&${more}`)).text())[`${action}Response`][`${action}Result`]
  expect(await resultOf('ReceiveMessage')).toEqual({ messages: null })
  expect(await resultOf('SendMessage', 'MessageBody=job')).toMatchObject({ SequenceNumber: null })
  expect(await resultOf('ReceiveMessage')).toMatchObject({ messages: [{ Body: 'job', Attributes: null }] })
  expect(await resultOf('GetQueueAttributes', 'AttributeName.1=QueueArn')).toEqual({
    Attributes: [{ Name: 'QueueArn', Value: arn.replace('eu-west-1', 'us-east-1') }],
  })
  const { TopicArn } = await resultOf('CreateTopic', 'Name=in-json')
  expect(await resultOf('GetTopicAttributes', `TopicArn=${TopicArn}`)).toMatchObject({ Attributes: { TopicArn } })
  const refused = await post('Action=SendMessage')
  expect([refused.status, refused.headers.get('content-type')]).toEqual([400, 'application/json'])
  expect(await refused.json()).toMatchObject({ Error: { Code: 'MissingParameter', Type: 'Sender' } })
  expect(await (await post('Action=ReceiveMessage', 'application/json, */*')).text()).toContain('<?xml')
})

it.each([RAW, {}])(
  'Each queue of a topic has its own MessageId, also in a shared dead-letter queue: %j',
  async (form) => {
    const sqs = newSqs()
    const [topic, dead] = [await newTopic(snsAt(endpointOf(mesh())), sqs), await newQueue(sqs)]
    const RedrivePolicy = JSON.stringify({ deadLetterTargetArn: dead.arn, maxReceiveCount: 1 })
    const queues = [await topic.subscriber(form, { RedrivePolicy }), await topic.subscriber(form, { RedrivePolicy })]
    await topic.publish('event')
    const ids: string[] = []
    for (const queue of queues) ids.push((await queue.receive({ VisibilityTimeout: 0 }))[0]!.MessageId!)
    expect(ids[0]).not.toBe(ids[1])
    const sdk = closeAfterTest(await mesh().client('n1'))
    expect(await sdk.queue(dead.name).get(ids[0]!)).toBeDefined()
    expect((await dead.receive()).map(({ MessageId }) => MessageId)).toEqual(ids)
  },
)

it.each(['', '.fifo'])('The name of a topic may have 256 characters, with the suffix %j', async (suffix) => {
  const [sns, queue] = [snsAt(endpointOf(mesh())), await newQueue(newSqs())]
  const create = (end: string) =>
    sns.createTopic({ Name: (end + suffix).padStart(255 + end.length, 'n'), Attributes: suffix ? FIFO_TOPIC : {} })
  const { TopicArn } = await create('a')
  expect(TopicArn).toMatch(new RegExp(`:n{${255 - suffix.length}}a${suffix}$`))
  expect([(await create('a')).TopicArn, await errorOf(create('ab'))]).toEqual([TopicArn, 'InvalidParameterException'])
  expect((await create('b')).TopicArn).not.toBe(TopicArn)
  expect((await sns.listTopics()).Topics).toContainEqual({ TopicArn })
  const { SubscriptionArn } = await sns.subscribe({ TopicArn, Protocol: 'sqs', Endpoint: queue.arn })
  await sns.publish({ TopicArn, Message: 'event', ...(suffix && { MessageGroupId: 'g', MessageDeduplicationId: 'd' }) })
  const UnsubscribeURL = expect.stringContaining(SubscriptionArn!)
  expect(JSON.parse((await queue.bodies())[0]!)).toMatchObject({ TopicArn, UnsubscribeURL })
  await sns.unsubscribe({ SubscriptionArn })
  expect((await sns.listSubscriptionsByTopic({ TopicArn })).Subscriptions).toEqual([])
})

it('A late delete removes a message that a move task has returned', async () => {
  const sqs = newSqs()
  const dead = await newQueue(sqs)
  const queue = await newQueue(sqs, {
    RedrivePolicy: JSON.stringify({ deadLetterTargetArn: dead.arn, maxReceiveCount: 1 }),
  })
  await queue.send('job')
  const [job] = await queue.receive({ VisibilityTimeout: 0 })
  await sqs.startMessageMoveTask({ SourceArn: dead.arn })
  await eventually(async () => (await queue.counts())[0] === 1)
  await queue.delete(job)
  expect(await queue.counts()).toEqual([0, 0, 0])
})
