/** The administration of queues, with Amazon's SDK. */

import { paginateListQueues } from '@aws-sdk/client-sqs'
import { describe, expect, it } from 'vitest'
import { RawClient } from '../../../client/raw/index.ts'
import { closeAfterTest } from '../../support/close-after-test.ts'
import { eventually } from '../../support/eventually.ts'
import { endpointOf, errorOf, FIFO, newName, newQueue, sqsAt, useCluster } from './cluster.ts'

const mesh = useCluster()
const newSqs = () => sqsAt(endpointOf(mesh()))
const policyFor = ({ arn }: { arn: string }, maxReceiveCount: unknown = 1) => ({
  RedrivePolicy: JSON.stringify({ deadLetterTargetArn: arn, maxReceiveCount }),
})

describe('CreateQueue', () => {
  it('can be repeated, also concurrently, but not with other attributes', async () => {
    const sqs = newSqs()
    const [QueueName, dead] = [newName(), await newQueue(sqs)]
    const Attributes = { VisibilityTimeout: '0', Policy: '{ "Version": "2012-10-17" }', ...policyFor(dead, '3') }
    const made = await Promise.all([1, 2, 3].map(() => sqs.createQueue({ QueueName, Attributes })))
    expect(made.map(({ QueueUrl }) => QueueUrl)).toEqual(
      Array(3).fill(`${endpointOf(mesh())}/000000000000/${QueueName}`),
    )
    const others = [{}, { VisibilityTimeout: '1' }, policyFor(dead, 4), { Policy: '{}' }]
    const errors = await Promise.all(others.map((each) => errorOf(sqs.createQueue({ QueueName, Attributes: each }))))
    expect(errors).toEqual(['no error', ...Array(3).fill('QueueNameExists')])
  })

  it.each([
    ['InvalidParameterValue', 'a.b', {}],
    ['InvalidParameterValue', 'a.fifo', {}],
    ['InvalidParameterValue', 'a', FIFO],
    ['InvalidAttributeName', 'a', { ContentBasedDeduplication: 'true' }],
    ['InvalidAttributeName', 'a', { QueueArn: 'x' }],
    ['InvalidAttributeValue', 'a', { MessageRetentionPeriod: '59' }],
    ['InvalidAttributeValue', 'a', { Policy: '[]' }],
    ['InvalidAttributeValue', 'a', { RedriveAllowPolicy: '{"redrivePermission":"byQueue"}' }],
    ['InvalidParameterValue', 'a', policyFor({ arn: 'arn:aws:sqs:x:1:missing' })],
    ['InvalidParameterValue', 'a', { Policy: JSON.stringify({ Id: 'x'.repeat(32_000) }) }],
  ])('fails with %s and makes nothing, case %#', async (code, QueueName, Attributes) => {
    const sqs = newSqs()
    const errors = [
      await errorOf(sqs.createQueue({ QueueName, Attributes })),
      await errorOf(sqs.getQueueUrl({ QueueName })),
    ]
    expect(errors).toEqual([code, 'QueueDoesNotExist'])
  })

  it('honours the allow policy and the kind of the dead-letter queue', async () => {
    const sqs = newSqs()
    const sourceQueueArns = ['arn:aws:sqs:us-east-1:123456789012:allowed']
    const dead = await newQueue(sqs, {
      RedriveAllowPolicy: JSON.stringify({ redrivePermission: 'byQueue', sourceQueueArns }),
    })
    const create = (QueueName: string, target = dead) =>
      errorOf(sqs.createQueue({ QueueName, Attributes: policyFor(target) }))
    const errors = [await create('allowed'), await create('other'), await create('other', await newQueue(sqs, FIFO))]
    expect(errors).toEqual(['no error', 'InvalidParameterValue', 'InvalidParameterValue'])
  })
})

it('The retention and the visibility timeout are settings of the queue, in milliseconds', async () => {
  const given = { MessageRetentionPeriod: '120', VisibilityTimeout: '7' }
  const queue = await newQueue(newSqs(), given)
  const client = closeAfterTest(await mesh().client('n1'))
  expect(await client.queue(queue.name).stats()).toMatchObject({ ttlMs: 120_000, visibilityTimeoutMs: 7_000 })
  expect(await queue.attributes()).toMatchObject(given)
})

it('A tag that is not valid Unicode is refused', async () => {
  const sqs = newSqs()
  const { QueueUrl } = await newQueue(sqs)
  expect(await errorOf(sqs.tagQueue({ QueueUrl, Tags: { '\ud800': '' } }))).toBe('InvalidParameterValue')
})

it('Concurrent changes of tags and attributes are all kept', async () => {
  const sqs = newSqs()
  const { QueueUrl, attributes } = await newQueue(sqs, { DelaySeconds: '5' })
  const keys = ['a', 'b', 'c', 'd', 'DelaySeconds']
  await Promise.all([
    ...keys.map((key) => sqs.tagQueue({ QueueUrl, Tags: { [key]: 'x' } })),
    sqs.setQueueAttributes({ QueueUrl, Attributes: { ReceiveMessageWaitTimeSeconds: '7' } }),
  ])
  await sqs.untagQueue({ QueueUrl, TagKeys: ['a'] })
  expect(Object.keys((await sqs.listQueueTags({ QueueUrl })).Tags!).sort()).toEqual(keys.slice(1).sort())
  expect(await attributes()).toMatchObject({
    DelaySeconds: '5',
    ReceiveMessageWaitTimeSeconds: '7',
    VisibilityTimeout: '30',
  })
})

it('ListQueues has pages, and leaves out the queue of the cluster', async () => {
  const client = newSqs()
  for (const QueueName of ['me-c', 'me-a', 'me-b']) await client.createQueue({ QueueName })
  const pages = []
  for await (const { QueueUrls } of paginateListQueues({ client, pageSize: 2 }, { QueueNamePrefix: 'me' })) {
    pages.push(QueueUrls!.map((url) => url.split('/').at(-1)))
  }
  expect(pages).toEqual([['me-a', 'me-b'], ['me-c']])
})

it('PurgeQueue deletes ready, delayed and hidden messages', async () => {
  const sqs = newSqs()
  const queue = await newQueue(sqs)
  for (const DelaySeconds of [0, 0, 900]) await queue.send('x', { DelaySeconds })
  await queue.receive({ MaxNumberOfMessages: 1 })
  expect(await queue.counts()).toEqual([1, 1, 1])
  await sqs.purgeQueue({ QueueUrl: queue.QueueUrl })
  expect(await queue.counts()).toEqual([0, 0, 0])
})

it('DeleteQueue of a dead-letter queue removes the policies that name it', async () => {
  const sqs = newSqs()
  const dead = await newQueue(sqs)
  const source = await newQueue(sqs, policyFor(dead))
  await sqs.deleteQueue({ QueueUrl: dead.QueueUrl })
  await source.send('job')
  expect([await source.bodies({ VisibilityTimeout: 0 }), await source.bodies()]).toEqual([['job'], ['job']])
})

it('A move task returns dead letters, and a slow one can be cancelled', async () => {
  const sqs = newSqs()
  const dead = await newQueue(sqs)
  const [source, other] = [await newQueue(sqs, policyFor(dead)), await newQueue(sqs)]
  const tasks = async () => (await sqs.listMessageMoveTasks({ SourceArn: dead.arn, MaxResults: 10 })).Results!
  await source.send('job')
  await source.hide((await source.receive())[0], 0)
  await sqs.startMessageMoveTask({ SourceArn: dead.arn })
  expect(await source.bodies({ WaitTimeSeconds: 20 })).toEqual(['job'])
  await eventually(async () => (await tasks())[0]!.Status === 'COMPLETED')

  await Promise.all(Array.from({ length: 200 }, () => dead.send('x')))
  const slow = { SourceArn: dead.arn, DestinationArn: other.arn, MaxNumberOfMessagesPerSecond: 1 }
  const { TaskHandle } = await sqs.startMessageMoveTask(slow)
  expect(await errorOf(sqs.startMessageMoveTask(slow))).toBe('InvalidParameterValue')
  const { ApproximateNumberOfMessagesMoved: moved } = await sqs.cancelMessageMoveTask({ TaskHandle })
  expect(await other.counts()).toEqual([moved, 0, 0])
  expect(await tasks()).toMatchObject([
    { ...slow, Status: 'CANCELLED', ApproximateNumberOfMessagesToMove: 200 },
    { Status: 'COMPLETED', ApproximateNumberOfMessagesMoved: 1 },
  ])
})

it('A move task starts and stops without an error, also if its queue cannot store its details', async () => {
  const sqs = newSqs()
  const [dead, other] = [await newQueue(sqs), await newQueue(sqs)]
  await newQueue(sqs, policyFor(dead))
  const raw = RawClient.of(closeAfterTest(await mesh().client('n1')))
  await raw.command({ type: 'configureQueue', queue: dead.name, settings: { protocol: { name: 'other', values: {} } } })
  await Promise.all(Array.from({ length: 100 }, () => dead.send('x')))
  const slow = { SourceArn: dead.arn, DestinationArn: other.arn, MaxNumberOfMessagesPerSecond: 1 }
  const { TaskHandle } = await sqs.startMessageMoveTask(slow)
  const { ApproximateNumberOfMessagesMoved: moved } = await sqs.cancelMessageMoveTask({ TaskHandle })
  expect(await dead.counts()).toEqual([100 - moved!, 0, 0])
})
