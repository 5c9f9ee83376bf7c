/** Signatures and permissions. */

import { expect, it } from 'vitest'
import type { UserRights } from '../../../wire/model/permissions/types.ts'
import { LoopbackMesh } from '../../integration/mesh.ts'
import { closeAfterTest } from '../../support/close-after-test.ts'
import { eventually } from '../../support/eventually.ts'
import { endpointOf, errorOf, FIFO, newQueue, queueAt, SQS_PORT, sqsAt, useCluster } from './cluster.ts'

const accessKeySecret = 'the value that all nodes share, 0123456789'
const mesh = useCluster(3, { tokens: ['master'], accessKeySecret })

async function addUser(user: string, rights: UserRights) {
  const { admin } = closeAfterTest(await mesh().client('n1', { token: 'master' }))
  const { id, secret } = await admin.generateAccessKey()
  await admin.setUser(user, { accessKeys: { [id]: true }, rights })
  return { admin, credentials: { accessKeyId: id, secretAccessKey: secret } }
}

it('A key works at every node at once, only with its secret, and until it is removed', async () => {
  const { admin, credentials } = await addUser('ann', { queues: ['#'] })
  const list = (id: string, changes = {}) =>
    errorOf(sqsAt(endpointOf(mesh(), id), { ...credentials, ...changes }).listQueues({}))
  const errors = [list('n2'), list('n3'), list('n1', { secretAccessKey: 'other' }), list('n1', { accessKeyId: 'any' })]
  expect(await Promise.all(errors)).toEqual(['no error', 'no error', 'SignatureDoesNotMatch', 'InvalidClientTokenId'])
  expect((await fetch(endpointOf(mesh()), { method: 'POST', body: 'Action=ListQueues' })).status).toBe(403)
  await admin.setUser('ann', { accessKeys: { [credentials.accessKeyId]: null } })
  await eventually(async () => (await list('n2')) === 'InvalidClientTokenId')
})

it('A user neither uses nor sees the queues of others, even with a receipt handle', async () => {
  const owner = sqsAt(endpointOf(mesh()), (await addUser('bob', { queues: ['#'] })).credentials)
  const other = sqsAt(endpointOf(mesh(), 'n2'), (await addUser('eve', { queues: ['own'] })).credentials)
  const queue = await newQueue(owner)
  await queue.send('job')
  const [message] = await queue.receive()
  expect(message!.Attributes!.SenderId).toBe('bob')
  const { QueueUrl } = await other.createQueue({ QueueName: 'own' })
  const foreign = queueAt(other, queue.name)
  const redriveTo = (deadLetterTargetArn: string) =>
    other.setQueueAttributes({ QueueUrl, Attributes: { RedrivePolicy: JSON.stringify({ deadLetterTargetArn }) } })
  const calls = [
    foreign.send('x'),
    foreign.receive(),
    foreign.delete(message),
    foreign.attributes(),
    redriveTo(queue.arn),
    // Another error would tell the user that these queues do not exist.
    other.getQueueUrl({ QueueName: 'missing' }),
    other.createQueue({ QueueName: 'missing.of.the.sdk' }),
    redriveTo(`${queue.arn}-missing`),
    other.listMessageMoveTasks({ SourceArn: queue.arn }),
    other.deleteQueue({ QueueUrl }),
  ]
  expect(await Promise.all(calls.map(errorOf))).toEqual(calls.map(() => 'AccessDenied'))
  expect(await errorOf(queueAt(other, 'own').delete(message))).toBe('ReceiptHandleIsInvalid')
  expect([(await other.listQueues({})).QueueUrls, await queue.counts()]).toEqual([[QueueUrl], [0, 1, 0]])
})

it("An entry of a batch beyond a quota is not the sender's fault, so clients send it again", async () => {
  const { admin, credentials } = await addUser('quinn', { queues: ['#'] })
  await admin.setUser('quinn', { quotas: { dedupIds: 1 } })
  const sqs = sqsAt(endpointOf(mesh()), credentials)
  const { QueueUrl } = await newQueue(sqs, FIFO)
  const Entries = ['a', 'b'].map((Id) => ({ Id, MessageBody: Id, MessageGroupId: 'g' }))
  const { Failed } = await sqs.sendMessageBatch({ QueueUrl, Entries })
  expect(Failed).toMatchObject([{ Id: 'b', Code: 'OverLimit', SenderFault: false }])
})

it('A long poll ends with AccessDenied when its user loses the queue', async () => {
  const { admin, credentials } = await addUser('dan', { queues: ['#'] })
  const queue = await newQueue(sqsAt(endpointOf(mesh()), credentials))
  const client = closeAfterTest(await mesh().client('n1', { token: 'master' }))
  const poll = errorOf(queue.receive({ WaitTimeSeconds: 20 }))
  await eventually(async () => (await client.queue(queue.name).consumers()).length === 1)
  await admin.setUser('dan', { rights: { queues: ['other'] } })
  expect(await poll).toBe('AccessDenied')
})

it.each(['user', 'key', 'queue'])('A long poll ends with an error when its %s is removed', async (what) => {
  const user = `polling-${what}`
  const { admin, credentials } = await addUser(user, { queues: ['#'] })
  const queue = await newQueue(sqsAt(endpointOf(mesh(), 'n2'), credentials))
  const own = closeAfterTest(await mesh().client('n1', { token: 'master' })).queue(queue.name)
  const poll = errorOf(queue.receive({ WaitTimeSeconds: 20 }))
  await eventually(async () => (await own.consumers()).length === 1)
  if (what === 'user') await admin.removeUser(user)
  else if (what === 'key') await admin.setUser(user, { accessKeys: { [credentials.accessKeyId]: null } })
  else await own.delete()
  expect(await poll).toBe(what === 'queue' ? 'QueueDoesNotExist' : 'InvalidClientTokenId')
})

it('A send that is under way when its key is revoked is not both refused and stored', async () => {
  const { admin, credentials } = await addUser('fay', { queues: ['#'] })
  const queue = await newQueue(sqsAt(endpointOf(mesh()), credentials))
  const errors: string[] = []
  const senders = Array.from({ length: 8 }, async () => {
    for (let error = 'no error'; error === 'no error' && errors.length < 5_000; errors.push(error)) {
      error = await errorOf(queue.send('x'))
    }
  })
  await eventually(() => errors.length >= 16)
  await admin.setUser('fay', { accessKeys: { [credentials.accessKeyId]: null } })
  await Promise.all(senders)
  const { ready } = await closeAfterTest(await mesh().client('n1', { token: 'master' }))
    .queue(queue.name)
    .stats()
  expect(ready).toBeLessThanOrEqual(errors.filter((name) => ['no error', 'ServiceUnavailable'].includes(name)).length)
})

it('A node that does not know the users yet calls no key invalid, unless its accessKeySecret differs', async () => {
  const own = closeAfterTest(await LoopbackMesh.prepare({ ...SQS_PORT, accessKeySecret }))
  const startOthers = () => Promise.all(['n1', 'n2'].map((id) => own.startNode(id)))
  await Promise.all([startOthers(), own.startNode('n3')])
  await own.ready()
  await own.stopNode('n3')
  const client = await own.client('n1')
  const { id, secret } = await client.admin.generateAccessKey()
  await client.admin.setUser('root', {
    tokens: { main: 'the-token-of-root-0123456789' },
    accessKeys: { [id]: true },
    rights: { admin: true },
  })
  await client.close()
  for (const each of ['n1', 'n2']) await own.stopNode(each)

  const list = () => errorOf(sqsAt(endpointOf(own, 'n3'), { accessKeyId: id, secretAccessKey: secret }).listQueues({}))
  await own.startNode('n3')
  const early = list()
  await startOthers()
  expect(['ServiceUnavailable', 'no error']).toContain(await early)

  await own.stopNode('n3')
  await own.startNode('n3', { accessKeySecret: `${accessKeySecret}, and more` })
  await own.ready()
  expect(await list()).toBe('InvalidClientTokenId')
})

it('A user who may not use a source queue neither moves its dead letters nor removes its policy, and is told', async () => {
  const owner = sqsAt(endpointOf(mesh()), (await addUser('gil', { queues: ['#'] })).credentials)
  const dead = await newQueue(owner)
  const RedrivePolicy = JSON.stringify({ deadLetterTargetArn: dead.arn, maxReceiveCount: 1 })
  const [own, foreign] = [await newQueue(owner, { RedrivePolicy }), await newQueue(owner, { RedrivePolicy })]
  for (const queue of [own, foreign]) {
    await queue.send('job')
    await queue.receive({ VisibilityTimeout: 0 })
  }
  const user = sqsAt(endpointOf(mesh()), (await addUser('hal', { queues: [dead.name, own.name] })).credentials)
  const SourceArn = dead.arn
  const task = async () => (await user.listMessageMoveTasks({ SourceArn })).Results![0]!
  await user.startMessageMoveTask({ SourceArn })
  await eventually(async () => (await task()).Status !== 'RUNNING')
  const FailureReason = expect.stringContaining(foreign.name)
  expect(await task()).toMatchObject({ Status: 'FAILED', FailureReason, ApproximateNumberOfMessagesMoved: 1 })
  expect(await errorOf(user.startMessageMoveTask({ SourceArn }))).toBe('AccessDenied')

  const manager = await addUser('ida', { queues: [dead.name, own.name], manage: true })
  const remove = (sqs: typeof owner) => errorOf(sqs.deleteQueue({ QueueUrl: dead.QueueUrl }))
  const errors = [await remove(owner), await remove(sqsAt(endpointOf(mesh()), manager.credentials))]
  expect(errors).toEqual(['AccessDenied', 'InvalidParameterValue'])
  for (const queue of [own, foreign]) expect(await queue.attributes()).toMatchObject({ RedrivePolicy })
})

it('A move task that a user without configure cancels is listed as cancelled', async () => {
  const owner = sqsAt(endpointOf(mesh()), (await addUser('jo', { queues: ['#'] })).credentials)
  const dead = await newQueue(owner)
  const target = await newQueue(owner, { RedrivePolicy: JSON.stringify({ deadLetterTargetArn: dead.arn }) })
  // At one message per second, the task outlasts the test.
  const Entries = Array.from({ length: 10 }, (_, i) => ({ Id: `${i}`, MessageBody: 'job' }))
  await Promise.all(Entries.map(() => owner.sendMessageBatch({ QueueUrl: dead.QueueUrl, Entries })))
  const user = sqsAt(endpointOf(mesh()), (await addUser('kim', { read: ['#'], write: ['#'] })).credentials)
  const { TaskHandle } = await user.startMessageMoveTask({
    SourceArn: dead.arn,
    DestinationArn: target.arn,
    MaxNumberOfMessagesPerSecond: 1,
  })
  await user.cancelMessageMoveTask({ TaskHandle })
  expect((await user.listMessageMoveTasks({ SourceArn: dead.arn })).Results).toMatchObject([{ Status: 'CANCELLED' }])
})
