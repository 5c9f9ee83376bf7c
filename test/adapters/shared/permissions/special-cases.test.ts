/** The permission checks that no row of the table of calls reaches: filters of answers, options and side effects. */
import { afterAll, beforeAll, expect, it } from 'vitest'
import { readId } from '../../../../client/queue/find.ts'
import { Code } from '../../../../node/adapters/kafka/errors.ts'
import type { UserRights } from '../../../../wire/model/permissions/types.ts'
import { startScene } from './scene.ts'

const ALL = ['#']
const NOTHING = { read: [], write: [], configure: [], publish: [], subscribe: [], admin: false, observe: false }
const FORBIDDEN = { code: 'Forbidden' }
const HOURLY = { everyMs: 3_600_000 }

let scene: Awaited<ReturnType<typeof startScene>>
let names = 0
beforeAll(async () => {
  scene = await startScene()
})
afterAll(() => scene.close())

/** Returns the clients, and an unused name. `permissionsFor` gives all permissions of the user. */
async function withPermissions(permissionsFor: (name: string) => UserRights) {
  const name = `n${++names}x`
  await scene.root.raw.command({ type: 'setUser', user: 'ann', rights: { ...NOTHING, ...permissionsFor(name) } })
  return { ...scene, name }
}

const arnOf = (name: string) => `arn:aws:sqs:eu-west-1:000000000000:${name}`

it('the start page and the policies need observe, and a large import needs admin', async () => {
  const { root, user } = await withPermissions(() => ({ read: ALL }))
  expect(await (await root.http('/')).text()).toContain('n1')
  expect(await (await user.http('/')).text()).not.toContain('n1')
  await expect(user.sdk.admin.policies()).rejects.toMatchObject(FORBIDDEN)
  const body = JSON.stringify({ padding: 'x'.repeat(70_000) })
  expect((await user.http('/api/definitions', { method: 'POST', body })).status).toBe(413)
})

it('a refused removal of a virtual host deletes none of its queues', async () => {
  const { root, user, name } = await withPermissions(() => ({ configure: ALL, observe: true }))
  await root.sdk.admin.addVirtualHost(name)
  await root.sdk.queue(`${name}.q`).declare()
  expect((await user.http(`/api/vhosts/${name}`, { method: 'DELETE' })).status).toBe(401)
  expect(await root.sdk.queue(`${name}.q`).stats()).toMatchObject({ ready: 0 })
})

it("a schedule needs publish for its topic, and admin to name another owner or to read another's message", async () => {
  const { root, user, name } = await withPermissions(() => ({ observe: true, write: ALL }))
  await root.sdk.schedule(name, HOURLY, { topic: name, body: 1 })
  const { owner: _, ...definition } = (await root.sdk.admin.exportDefinitions()).schedules!.find(
    ({ schedule }) => schedule === name,
  )!
  for (const owner of ['ann', 'root']) {
    await expect(
      user.raw.command({ type: 'setSchedule', ...definition, schedule: `${name}-copy`, owner }),
    ).rejects.toMatchObject(FORBIDDEN)
  }
  expect(await root.raw.query('schedules', { name })).toHaveProperty('schedules.0.message')
  expect(await user.raw.query('schedules', { name })).not.toHaveProperty('schedules.0.message')
})

it("a user neither removes nor redrives single dead letters of another user's queue", async () => {
  const { root, user, name } = await withPermissions(() => ({ read: ['own'], write: ALL, configure: ['own'] }))
  const queue = `${name}-dead`
  await root.sdk.queue(queue).declare()
  await root.sdk.queue(name).declare({ deadLetter: queue, maxLength: 1, overflow: 'drop-oldest' })
  for (const body of [1, 2]) await root.sdk.queue(name).send(body)
  const listed = await root.raw.query('list', { name: queue, consistent: true })
  const messages = listed.messages.map(({ handle }) => handle)
  await expect(user.raw.command({ type: 'removeMessages', queue, messages })).rejects.toMatchObject(FORBIDDEN)
  await expect(user.raw.command({ type: 'redriveMessages', queue: name, messages })).rejects.toThrow("'read'")
})

it("find names neither the streams nor the unread copies of other users' groups", async () => {
  const { root, user, name } = await withPermissions((name) => ({ read: [`${name}.own`] }))
  const stream = root.sdk.stream(name)
  await stream.declare({ retention: { ageMs: HOURLY.everyMs }, bind: [name] })
  await stream.group('foreign').declare()
  const { id } = await root.sdk.publish(name, 1)
  const message = readId(id, id.replace(/\d+-\d+$/, ''))
  expect(await user.raw.query('find', { message })).not.toHaveProperty('streams')
  await stream.group('own').declare({ start: 'first' })
  expect(await user.raw.query('find', { name, message, unread: true })).toMatchObject({
    copies: [{ queue: `${name}.own` }],
  })
})

it("a send without configure leaves the defaults of another protocol's queue", async () => {
  const { root, user, name } = await withPermissions(() => ({ write: ALL }))
  await root.sqs.createQueue({ QueueName: name })
  const { ttlMs } = await root.sdk.queue(name).stats()
  await user.sdk.queue(name).send(1)
  expect(await root.sdk.queue(name).stats()).toMatchObject({ ttlMs })
})

it('a direct reply needs write for its address, also if the requester is on the same node', async () => {
  const { root, user, name } = await withPermissions((name) => ({ read: [name] }))
  const [requester, responder] = [await root.connection.createConfirmChannel(), await user.connection.createChannel()]
  const replyTo = 'amq.rabbitmq.reply-to'
  await requester.assertQueue(name)
  const outcome = await new Promise<unknown>((resolve, reject) => {
    responder.on('error', resolve)
    Promise.all([
      requester.consume(replyTo, resolve, { noAck: true }),
      responder.consume(name, (request) => responder.sendToQueue(request!.properties.replyTo, Buffer.from('reply'))),
    ]).then(() => requester.sendToQueue(name, Buffer.from('request'), { replyTo }), reject)
  })
  expect(outcome).toMatchObject({ code: 403 })
})

it("Kafka's authorized operations follow the permissions", async () => {
  const operationsWith = async (rights: UserRights) => {
    const { root, user, name } = await withPermissions(() => rights)
    await root.kafka.createTopic(name)
    const { topics } = await user.kafka.call('Metadata', { topics: [{ name }], includeTopicAuthorizedOperations: true })
    const cluster = await user.kafka.call('DescribeCluster', {
      endpointType: 1,
      includeClusterAuthorizedOperations: true,
    })
    return [topics[0]!.topicAuthorizedOperations, cluster.clusterAuthorizedOperations]
  }
  const [read, write, describe, idempotentWrite] = [1 << 3, 1 << 4, (1 << 8) | (1 << 10), 1 << 12]
  expect(await operationsWith({ read: ALL })).toEqual([describe | read, describe])
  expect(await operationsWith({ write: ALL })).toEqual([describe | write, describe | idempotentWrite])
})

it("Kafka's CreateTopics tells a user who may only create topics that another protocol's stream exists", async () => {
  const { root, user, name } = await withPermissions(() => ({ configure: ['#new-stream:#'] }))
  await root.redis.xgroup('CREATE', name, 'g', 0, 'MKSTREAM')
  const { topics } = await user.kafka.call('CreateTopics', {
    topics: [{ name, numPartitions: 2, replicationFactor: -1 }],
  })
  expect(topics[0]!.errorCode).toBe(Code.topicAlreadyExists)
  expect(topics[0]!.errorMessage).not.toContain('lacks')
})

it('an SNS subscription can be changed and removed without permissions for its dead-letter queue', async () => {
  for (const permission of ['write', 'configure'] as const) {
    const { root, user, name } = await withPermissions((name) => ({
      read: [name],
      write: ALL,
      configure: ALL,
      [permission]: [name],
    }))
    for (const QueueName of [name, `${name}-dead`]) await root.sqs.createQueue({ QueueName })
    const { TopicArn } = await root.sns.createTopic({ Name: name })
    const Attributes = { RedrivePolicy: JSON.stringify({ deadLetterTargetArn: arnOf(`${name}-dead`) }) }
    const { SubscriptionArn } = await root.sns.subscribe({
      TopicArn,
      Protocol: 'sqs',
      Endpoint: arnOf(name),
      Attributes,
    })
    await user.sns.setSubscriptionAttributes({
      SubscriptionArn,
      AttributeName: 'RawMessageDelivery',
      AttributeValue: 'true',
    })
    await user.sns.unsubscribe({ SubscriptionArn })
    expect((await root.sns.listSubscriptionsByTopic({ TopicArn })).Subscriptions).toEqual([])
  }
})

it('a transactional Produce without write blames the topic, and not the transactional id', async () => {
  const { root, user, name } = await withPermissions(() => ({ read: ALL, write: ['own'] }))
  await root.kafka.createTopic(name)
  const ids = await user.kafka.call('InitProducerId', { transactionalId: name, transactionTimeoutMs: 60_000 })
  const { errorCode } = await user.kafka.produce(name, ['a'], {
    producer: { ...ids, transactionalId: name },
    sequence: 0,
  })
  expect(errorCode).toBe(Code.topicAuthorizationFailed)
})
