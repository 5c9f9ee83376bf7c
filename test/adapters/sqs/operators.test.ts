/** What operators and other clients do to the queues and topics of SQS's clients. */
import { expect, it } from 'vitest'
import { closeAfterTest } from '../../support/close-after-test.ts'
import { endpointOf, newName, newQueue, queueAt, sqsAt, useCluster } from './cluster.ts'
import { RAW, snsAt } from './topics.ts'

const mesh = useCluster()
const sdk = async () => closeAfterTest(await mesh().client('n1'))

it('An import of definitions gives a subscription the filter that it names, also back and forth', async () => {
  const [sns, { admin }] = [snsAt(endpointOf(mesh())), await sdk()]
  const [queue, { TopicArn }] = [await newQueue(sqsAt(endpointOf(mesh()))), await sns.createTopic({ Name: newName() })]
  const { SubscriptionArn } = await sns.subscribe({ TopicArn, Protocol: 'sqs', Endpoint: queue.arn, Attributes: RAW })
  const exported = []
  for (const kind of 'ab') {
    const AttributeValue = JSON.stringify({ kind: [kind] })
    await sns.setSubscriptionAttributes({ SubscriptionArn, AttributeName: 'FilterPolicy', AttributeValue })
    exported.push(await admin.exportDefinitions())
  }
  for (const definitions of exported) await admin.importDefinitions(definitions)
  for (const Message of 'ab') {
    await sns.publish({ TopicArn, Message, MessageAttributes: { kind: { DataType: 'String', StringValue: Message } } })
  }
  expect(await queue.bodies()).toEqual(['b'])
})

it('CreateQueue does not take an override for a difference', async () => {
  const [sqs, QueueName] = [sqsAt(endpointOf(mesh())), newName()]
  await (await sdk()).admin.setQueues(QueueName, { visibilityTimeoutMs: 120_000 })
  for (const _ of ['new', 'again']) await sqs.createQueue({ QueueName, Attributes: { VisibilityTimeout: '60' } })
  expect(await queueAt(sqs, QueueName).attributes()).toMatchObject({ VisibilityTimeout: '120' })
})

it('A rejected message stays a dead letter after an empty redrive policy, and after `deadLetter: null`', async () => {
  const [sqs, client] = [sqsAt(endpointOf(mesh())), await sdk()]
  const [declared, created] = [queueAt(sqs, newName()), await newQueue(sqs)]
  await client.queue(declared.name).declare()
  await sqs.setQueueAttributes({ QueueUrl: declared.QueueUrl, Attributes: { RedrivePolicy: '' } })
  await client.queue(created.name).declare({ deadLetter: null })
  for (const queue of [declared, created]) {
    await queue.send('job')
    const [message] = await client.queue(queue.name).receive()
    await message!.reject()
  }
  expect(await client.queue('meshmq.dead-letters').stats()).toMatchObject({ ready: 2 })
})

async function queueWithStored(values: Record<string, string>) {
  const [sqs, name] = [sqsAt(endpointOf(mesh())), newName()]
  await (await sdk()).queue(name).declare({ protocol: { name: 'sqs', values } })
  const dead = queueAt(sqs, name)
  const RedrivePolicy = JSON.stringify({ deadLetterTargetArn: dead.arn, maxReceiveCount: 1 })
  return { sqs, dead, source: await newQueue(sqs, { RedrivePolicy }) }
}

it.each(['{', 'null', '{"redrivePermission":"byQueue"}', '{"redrivePermission":"byQueue","sourceQueueArns":[1]}'])(
  'An invalid RedriveAllowPolicy that another client has stored counts as none: %s',
  async (RedriveAllowPolicy) => {
    const { dead, source } = await queueWithStored({ RedriveAllowPolicy })
    expect(await dead.attributes()).not.toHaveProperty('RedriveAllowPolicy')
    expect((await source.attributes()).RedrivePolicy).toContain(dead.arn)
  },
)

it.each(['{', '{}', '[null]', '7'])(
  'Invalid details of move tasks that another client has stored are replaced: %s',
  async (moveTasks) => {
    const { sqs, dead } = await queueWithStored({ moveTasks })
    const listed = async () => (await sqs.listMessageMoveTasks({ SourceArn: dead.arn })).Results ?? []
    expect(await listed()).toEqual([])
    await sqs.startMessageMoveTask({ SourceArn: dead.arn })
    expect(await listed()).toMatchObject([{ StartedTimestamp: expect.any(Number) }])
  },
)
