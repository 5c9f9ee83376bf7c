/** Signatures and permissions. */
import { expect, it } from 'vitest'
import type { UserRights } from '../../../wire/model/rights.ts'
import { closeAfterTest } from '../../support/close-after-test.ts'
import { eventually } from '../../support/eventually.ts'
import { endpointOf, errorOf, newQueue, queueAt, sqsAt, useCluster } from './cluster.ts'

const mesh = useCluster(3, { tokens: ['master'], accessKeySecret: 'the value that all nodes share, 0123456789' })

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
  const RedrivePolicy = JSON.stringify({ deadLetterTargetArn: queue.arn })
  const calls = [
    foreign.send('x'),
    foreign.receive(),
    foreign.delete(message),
    foreign.attributes(),
    other.getQueueUrl({ QueueName: 'missing' }),
    other.setQueueAttributes({ QueueUrl, Attributes: { RedrivePolicy } }),
    other.listMessageMoveTasks({ SourceArn: queue.arn }),
    other.deleteQueue({ QueueUrl }),
  ]
  expect(await Promise.all(calls.map(errorOf))).toEqual(calls.map(() => 'AccessDenied'))
  expect(await errorOf(queueAt(other, 'own').delete(message))).toBe('ReceiptHandleIsInvalid')
  expect([(await other.listQueues({})).QueueUrls, await queue.counts()]).toEqual([[QueueUrl], [0, 1, 0]])
})
