/** Answers that the differential test has found to be wrong. */
import { expect, it } from 'vitest'
import { endpointOf, errorOf, FIFO, newQueue, sqsAt, useCluster } from './cluster.ts'

const mesh = useCluster(1, { sqs: { listen: '127.0.0.1:0', encryptedVolumes: true } })
const newSqs = () => sqsAt(endpointOf(mesh()))

it('Attributes count toward the size of a batch', async () => {
  const sqs = newSqs()
  const { QueueUrl, counts } = await newQueue(sqs)
  const MessageAttributes = { large: { DataType: 'Binary', BinaryValue: new Uint8Array(600_000) } }
  const Entries = ['a', 'b'].map((Id) => ({ Id, MessageBody: 'x', MessageAttributes }))
  expect(await errorOf(sqs.sendMessageBatch({ QueueUrl, Entries }))).toBe('BatchRequestTooLong')
  expect(await counts()).toEqual([0, 0, 0])
})

it('A queue with a KMS key has a default for KmsDataKeyReusePeriodSeconds', async () => {
  const periods = []
  const key = { KmsMasterKeyId: 'k' }
  for (const given of [{}, key, { ...key, KmsDataKeyReusePeriodSeconds: '60' }]) {
    periods.push((await (await newQueue(newSqs(), given)).attributes()).KmsDataKeyReusePeriodSeconds)
  }
  expect(periods).toEqual([undefined, '300', '60'])
})

it('Tagging and untagging need at least one tag', async () => {
  const sqs = newSqs()
  const { QueueUrl } = await newQueue(sqs)
  const calls = [sqs.tagQueue({ QueueUrl, Tags: {} }), sqs.untagQueue({ QueueUrl, TagKeys: [] })]
  expect(await Promise.all(calls.map(errorOf))).toEqual(['MissingParameter', 'InvalidParameterValue'])
})

it('A visibility timeout is checked before the receipt handle', async () => {
  const { hide } = await newQueue(newSqs())
  expect(await errorOf(hide({ ReceiptHandle: 'nonsense' }, 43_201))).toBe('InvalidParameterValue')
})

it('A message that was received with a visibility timeout of 0 counts as ready at once', async () => {
  const queue = await newQueue(newSqs())
  await queue.send('job')
  for (let count = 1; count <= 5; count++) {
    const [message] = await queue.receive({ VisibilityTimeout: 0 })
    expect([message!.Attributes!.ApproximateReceiveCount, await queue.counts()]).toEqual([`${count}`, [1, 0, 0]])
  }
})

it('A group keeps its order in the dead-letter queue, whatever the order of the batch that releases it', async () => {
  const sqs = newSqs()
  const dead = await newQueue(sqs, FIFO)
  const RedrivePolicy = JSON.stringify({ deadLetterTargetArn: dead.arn, maxReceiveCount: 1 })
  const queue = await newQueue(sqs, { ...FIFO, RedrivePolicy })
  for (const body of ['a', 'b', 'c']) await queue.send(body, { MessageGroupId: 'g' })
  const messages = await queue.receive()
  await queue.delete(messages[0])
  const Entries = messages
    .reverse()
    .map(({ Body, ReceiptHandle }) => ({ Id: Body, ReceiptHandle, VisibilityTimeout: 0 }))
  const { Failed } = await sqs.changeMessageVisibilityBatch({ QueueUrl: queue.QueueUrl, Entries })
  expect([Failed!.map(({ Id }) => Id), await dead.bodies()]).toEqual([['a'], ['b', 'c']])
})
