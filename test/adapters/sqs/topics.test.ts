/** Topics and subscriptions of SNS. */
import { paginateListSubscriptions, paginateListTopics } from '@aws-sdk/client-sns'
import { describe, expect, it } from 'vitest'
import { RawClient } from '../../../client/raw/index.ts'
import { closeAfterTest } from '../../support/close-after-test.ts'
import { endpointOf, FIFO, newName, newQueue, queueAt, sqsAt, useCluster } from './cluster.ts'
import { FIFO_TOPIC, newTopic, RAW, refusalOf, snsAt } from './topics.ts'

const mesh = useCluster(1, { sqs: { listen: '127.0.0.1:0', signEnvelopes: false } })

const redriveTo = (deadLetterTargetArn: string) => JSON.stringify({ deadLetterTargetArn })

async function setUp(attributes: Record<string, string> = {}) {
  const [sns, sqs] = [snsAt(endpointOf(mesh())), sqsAt(endpointOf(mesh()))]
  const topic = await newTopic(sns, sqs, attributes)
  return { sns, sqs, topic, TopicArn: topic.TopicArn }
}

describe('A topic', () => {
  it('can be created again, but not with other attributes or tags', async () => {
    const { sns, topic, TopicArn } = await setUp({ DisplayName: 'Shop' })
    const create = (more: object) => sns.createTopic({ Name: topic.name, ...more })
    expect(TopicArn).toBe(`arn:aws:sns:eu-west-1:000000000000:${topic.name}`)
    for (const Attributes of [{}, { DisplayName: 'Shop', FifoTopic: 'false' }]) {
      expect(await create({ Attributes })).toMatchObject({ TopicArn })
    }
    expect(await refusalOf(create({ Attributes: { DisplayName: 'x' } }))).toMatch(/^400 InvalidParameter.*DisplayName/)
    expect(await refusalOf(create({ Tags: [{ Key: 'a', Value: 'b' }] }))).toMatch(/^400 InvalidParameter.*tag:a/)
  })

  it('reports the default policies, and optional attributes only once they are set', async () => {
    const { sns, topic, TopicArn } = await setUp({
      TracingConfig: 'PassThrough',
      DeliveryPolicy: '{"http":{"defaultHealthyRetryPolicy":{"numRetries":9}}}',
    })
    await sns.createTopic({ Name: topic.name, Attributes: { SignatureVersion: '1' } })
    const values = (await sns.getTopicAttributes({ TopicArn })).Attributes!
    expect([values.TracingConfig, values.SignatureVersion]).toEqual(['PassThrough', undefined])
    expect(JSON.parse(values.Policy!).Statement).toMatchObject([{ Resource: TopicArn }])
    expect(JSON.parse(values.EffectiveDeliveryPolicy!).http.defaultHealthyRetryPolicy).toMatchObject({
      numRetries: 9,
      minDelayTarget: 20,
    })
  })

  it('signs no envelope if the node option says so', async () => {
    const { topic } = await setUp()
    const queue = await topic.subscriber()
    await topic.publish('x')
    expect(JSON.parse((await queue.bodies())[0]!)).not.toHaveProperty('Signature')
  })

  it('keeps all of many concurrent changes of its attributes and tags', async () => {
    const { sns, topic, TopicArn } = await setUp()
    await topic.subscriber()
    const Tags = ['a', 'b', 'c', 'd'].map((Key) => ({ Key, Value: `<${Key}>` }))
    await Promise.all([
      ...Tags.map((tag) => sns.tagResource({ ResourceArn: TopicArn, Tags: [tag] })),
      sns.setTopicAttributes({ TopicArn, AttributeName: 'DisplayName', AttributeValue: 'Shop' }),
    ])
    await sns.untagResource({ ResourceArn: TopicArn, TagKeys: ['a'] })
    expect(new Set((await sns.listTagsForResource({ ResourceArn: TopicArn })).Tags)).toEqual(new Set(Tags.slice(1)))
    const { Attributes } = await sns.getTopicAttributes({ TopicArn })
    expect(Attributes).toMatchObject({ TopicArn, DisplayName: 'Shop', SubscriptionsConfirmed: '1' })
    const many = Array.from({ length: 48 }, (_, i) => ({ Key: `${i}`, Value: '' }))
    expect(await refusalOf(sns.tagResource({ ResourceArn: TopicArn, Tags: many }))).toMatch(/^400 TagLimitExceeded/)
  })

  it('is gone with its subscriptions after a deletion, which can be repeated', async () => {
    const { sns, topic, TopicArn } = await setUp()
    const { SubscriptionArn } = await topic.subscriber()
    for (const _ of [1, 2]) await sns.deleteTopic({ TopicArn })
    await sns.unsubscribe({ SubscriptionArn })
    for (const call of [() => topic.publish('x'), () => sns.getTopicAttributes({ TopicArn })]) {
      expect(await refusalOf(call())).toMatch(/^404 NotFound/)
    }
    expect(await refusalOf(sns.listTagsForResource({ ResourceArn: TopicArn }))).toMatch(/^404 ResourceNotFound/)
    await sns.createTopic({ Name: topic.name })
    expect(await refusalOf(sns.getSubscriptionAttributes({ SubscriptionArn }))).toMatch(/^404 NotFound/)
  })

  it.each(['direct', 'fanout'] as const)('leaves a %s exchange of another client alone', async (kind) => {
    const { sns } = await setUp()
    const [client, Name] = [closeAfterTest(await mesh().client('n1')), newName()]
    await RawClient.of(client).command({ type: 'declareExchange', exchange: Name, kind })
    const TopicArn = `arn:aws:sns:eu-west-1:000000000000:${Name}`
    expect(await refusalOf(sns.createTopic({ Name }))).toMatch(/^400 InvalidParameter.*exchange that is not a topic/)
    expect(await refusalOf(sns.publish({ TopicArn, Message: 'x' }))).toMatch(/^404/)
    expect((await sns.listTopics({})).Topics).not.toContainEqual({ TopicArn })
    await sns.deleteTopic({ TopicArn })
    expect(await client.admin.exchanges()).toContainEqual(expect.objectContaining({ exchange: Name }))
  })

  it('comes back from exported definitions, and an import resets it', async () => {
    const { sns, topic, TopicArn } = await setUp({ ...FIFO_TOPIC, ContentBasedDeduplication: 'true' })
    const queue = await topic.subscriber(RAW)
    const { admin } = closeAfterTest(await mesh().client('n1'))
    const definitions = JSON.parse(JSON.stringify(await admin.exportDefinitions()))
    await sns.deleteTopic({ TopicArn })
    await admin.importDefinitions(definitions)
    expect(await admin.exportDefinitions()).toEqual(definitions)

    await sns.setTopicAttributes({ TopicArn, AttributeName: 'ContentBasedDeduplication', AttributeValue: 'false' })
    await queue.set('RawMessageDelivery', 'false')
    await admin.importDefinitions(definitions)
    for (const _ of [1, 2]) await topic.publish('once', { MessageGroupId: 'g' })
    expect(await queue.bodies()).toEqual(['once'])
    await sns.unsubscribe({ SubscriptionArn: queue.SubscriptionArn })
    expect((await sns.listSubscriptionsByTopic({ TopicArn })).Subscriptions).toEqual([])
  })
})

describe('A subscription', () => {
  it('is made once by concurrent calls, of which those with other attributes fail', async () => {
    const { sns, sqs, topic, TopicArn } = await setUp()
    const { arn: Endpoint } = await newQueue(sqs)
    const calls = ['1', '2', '1', '2'].map((n) => topic.subscribe(Endpoint, { FilterPolicy: `{"n": [${n}]}` }))
    const refusals = await Promise.all(calls.map(refusalOf))
    const winner = refusals.indexOf('no error')
    expect(refusals.map((each) => each.includes('different attributes'))).toEqual(
      [0, 1, 2, 3].map((i) => i % 2 !== winner),
    )
    const SubscriptionArn = await calls[winner]!
    expect(SubscriptionArn).toMatch(/:[\da-f]{8}(-[\da-f]{4}){3}-[\da-f]{12}$/)
    const row = { SubscriptionArn, TopicArn, Endpoint, Protocol: 'sqs', Owner: '000000000000' }
    expect((await sns.listSubscriptionsByTopic({ TopicArn })).Subscriptions).toEqual([row])
    expect((await sns.getSubscriptionAttributes({ SubscriptionArn })).Attributes).toMatchObject({
      ...row,
      RawMessageDelivery: 'false',
      FilterPolicy: `{"n":[${winner + 1}]}`,
      FilterPolicyScope: 'MessageAttributes',
    })
  })

  it('outlives its queue, and can be changed, exported or removed meanwhile', async () => {
    const { sns, sqs, topic, TopicArn } = await setUp()
    const { admin } = closeAfterTest(await mesh().client('n1'))
    const [kept, removed] = [await topic.subscriber(), await topic.subscriber()]
    for (const { QueueUrl } of [kept, removed]) await sqs.deleteQueue({ QueueUrl })
    await kept.set('RawMessageDelivery', 'true')
    await sns.unsubscribe({ SubscriptionArn: removed.SubscriptionArn })
    await topic.publish('meanwhile')
    const definitions = await admin.exportDefinitions()
    await sns.deleteTopic({ TopicArn })
    for (const _ of [1, 2]) await admin.importDefinitions(definitions)
    const { bindings } = (await admin.exchanges()).find(({ exchange }) => exchange === topic.name)!
    expect(bindings).toMatchObject([{ queue: kept.name, suspended: true }])
    for (const { name } of [kept, removed]) await sqs.createQueue({ QueueName: name })
    await topic.publish('afterwards')
    expect([await kept.bodies(), await removed.bodies()]).toEqual([['afterwards'], []])
  })

  it('may precede its queue, which a client of another protocol then declares', async () => {
    const { sqs, topic } = await setUp()
    const queue = queueAt(sqs, newName())
    await topic.subscribe(queue.arn, RAW)
    await RawClient.of(closeAfterTest(await mesh().client('n1'))).command({ type: 'declareQueue', queue: queue.name })
    await topic.publish('x')
    expect(await queue.bodies()).toEqual(['x'])
  })

  it('sends its messages to the queue of its current redrive policy while its own queue is absent', async () => {
    const { sns, sqs, topic } = await setUp()
    const [former, dead] = [await newQueue(sqs), await newQueue(sqs)]
    const { set, QueueUrl, SubscriptionArn } = await topic.subscriber({ RedrivePolicy: redriveTo(former.arn) })
    await topic.publish('delivered')
    await sqs.deleteQueue({ QueueUrl })
    await topic.publish('first')
    await set('RedrivePolicy', redriveTo(dead.arn))
    await topic.publish('second')
    const envelopes = [await former.bodies(), await dead.bodies()].map((all) => all.map((body) => JSON.parse(body!)))
    expect(envelopes).toMatchObject(
      ['first', 'second'].map((Message) => [{ Message, UnsubscribeURL: expect.stringContaining(SubscriptionArn) }]),
    )
    await sns.unsubscribe({ SubscriptionArn })
    const { admin } = closeAfterTest(await mesh().client('n1'))
    expect((await admin.exchanges()).find(({ exchange }) => exchange === topic.name)!.bindings).toEqual([])
  })

  it('keeps both of two concurrent changes, and loses its filter by an empty policy', async () => {
    const { topic } = await setUp()
    const queue = await topic.subscriber({ FilterPolicyScope: 'MessageBody' })
    await Promise.all([queue.set('FilterPolicy', '{"a":{"b":[1]}}'), queue.set('RawMessageDelivery', 'true')])
    expect(await refusalOf(queue.set('FilterPolicyScope', 'MessageAttributes'))).toMatch(
      /^400 InvalidParameter.*nested/,
    )
    for (const body of ['dropped', '{"a":{"b":1}}']) await topic.publish(body)
    await queue.set('FilterPolicy', '{}')
    await topic.publish('passed')
    expect(await queue.bodies()).toEqual(['{"a":{"b":1}}', 'passed'])
  })
})

it('Lists have pages of 100', async () => {
  const { sns: client, sqs } = await setUp()
  const queues = [await newQueue(sqs), await newQueue(sqs), await newQueue(sqs)]
  const topics = await Promise.all(Array.from({ length: 101 }, () => newTopic(client, sqs)))
  const made = await Promise.all(topics.slice(0, 40).flatMap((topic) => queues.map(({ arn }) => topic.subscribe(arn))))
  const pages: { topics: string[][]; subscriptions: string[][] } = { topics: [], subscriptions: [] }
  for await (const { Topics } of paginateListTopics({ client }, {}))
    pages.topics.push(Topics!.map((each) => each.TopicArn!))
  for await (const { Subscriptions } of paginateListSubscriptions({ client }, {})) {
    pages.subscriptions.push(Subscriptions!.map((each) => each.SubscriptionArn!))
  }
  for (const [listed, arns] of [
    [pages.topics, topics.map(({ TopicArn }) => TopicArn)],
    [pages.subscriptions, made],
  ] as const) {
    expect([listed.length, listed[0]!.length]).toEqual([2, 100])
    expect(
      listed
        .flat()
        .filter((arn) => arns.includes(arn))
        .sort(),
    ).toEqual(arns.toSorted())
  }
})

it('Bad and unsupported requests are refused with their cause', async () => {
  const { sns, sqs, topic, TopicArn } = await setUp()
  const [queue, fifo] = [await newQueue(sqs), await newQueue(sqs, FIFO)]
  const create = (Name: string, Attributes = {}) => sns.createTopic({ Name, Attributes })
  const cases: [cause: string, call: () => Promise<unknown>][] = [
    ['letters, digits', () => create('a.b')],
    ['FifoTopic', () => create('a.fifo')],
    ['FifoTopic', () => create('a', FIFO_TOPIC)],
    ['Only a FIFO topic', () => create('a', { ContentBasedDeduplication: 'true' })],
    ["support the attribute 'ArchivePolicy'", () => create('a.fifo', { ...FIFO_TOPIC, ArchivePolicy: '{}' })],
    ['Policy must be', () => create('a', { Policy: '{' })],
    ['32000 bytes', () => create('a', { Policy: JSON.stringify({ a: 'x'.repeat(32_000) }) })],
    ['ARN of a topic', () => sns.deleteTopic({ TopicArn: topic.name })],
    ['ARN of a subscription', () => sns.unsubscribe({ SubscriptionArn: TopicArn })],
    ["protocol 'email'", () => sns.subscribe({ TopicArn, Protocol: 'email', Endpoint: 'a@example.com' })],
    ['ARN of a queue', () => topic.subscribe(queue.QueueUrl)],
    ['deadLetterTargetArn', () => topic.subscribe(queue.arn, { RedrivePolicy: redriveTo('x') })],
    ['1024 to 1048576', () => create('a', { MaximumMessageSize: '1048577' })],
    ['same key', () => sns.tagResource({ ResourceArn: TopicArn, Tags: Array(2).fill({ Key: 'a', Value: 'b' }) })],
    [
      'Only CreateTopic',
      () => sns.setTopicAttributes({ TopicArn, AttributeName: 'FifoTopic', AttributeValue: 'false' }),
    ],
    ['mobile endpoints', () => sns.publish({ TargetArn: 'arn:aws:sns:r:1:endpoint/GCM/a/b', Message: 'x' })],
    ['only to a FIFO topic', () => topic.subscribe(fifo.arn)],
    ['false or true', () => topic.subscribe(queue.arn, { RawMessageDelivery: 'yes' })],
    ['FilterPolicy', () => topic.subscribe(queue.arn, { FilterPolicy: '{"a":1}' })],
    ['may have 4096', () => topic.subscribe(queue.arn, { FilterPolicy: JSON.stringify({ a: ['x'.repeat(4096)] }) })],
    ['NextToken', () => sns.listSubscriptions({ NextToken: '!' })],
    ['PhoneNumber', () => sns.publish({ PhoneNumber: '+1555', Message: 'x' })],
    ['Message', () => topic.publish('')],
    ['262145 bytes', () => topic.publish('x'.repeat(256 * 1024 + 1))],
    ['Subject', () => topic.publish('x', { Subject: 'a\nb' })],
    ['default', () => topic.publish('{"sqs":"x"}', { MessageStructure: 'json' })],
    ['Only a FIFO topic', () => topic.publish('x', { MessageDeduplicationId: 'x' })],
  ]
  for (const [cause, call] of cases)
    expect(await refusalOf(call())).toMatch(new RegExp(`^400 InvalidParameter: .*${cause}`))
  expect(await refusalOf(sns.listPlatformApplications({}))).toMatch(/^400 .*ListPlatformApplications/)
  expect(await refusalOf(sns.confirmSubscription({ TopicArn, Token: 'x' }))).toMatch(/^400 .*ConfirmSubscription/)
  expect((await sns.listSubscriptionsByTopic({ TopicArn })).Subscriptions).toEqual([])
})
