/** Real nodes with a port for SQS, for all tests of one file, and clients of Amazon's SDK. */
import process from 'node:process'
import { type Message, type ReceiveMessageRequest, SQS } from '@aws-sdk/client-sqs'
import { afterAll, beforeAll } from 'vitest'
import { LoopbackMesh } from '../../integration/mesh.ts'
import { closeAfterTest } from '../../support/close-after-test.ts'
import { nextNumber } from '../../support/per-file.ts'

process.env.AWS_EC2_METADATA_DISABLED = 'true'
process.env.AWS_SDK_JS_NODE_VERSION_SUPPORT_WARNING_DISABLED = 'true'

export const SQS_PORT = { sqs: { listen: '127.0.0.1:0' } }
export const FIFO = { FifoQueue: 'true', ContentBasedDeduplication: 'true' }
const ANY_KEY = { accessKeyId: 'any', secretAccessKey: 'any' }

/** A name that no other test of the file uses. */
export function newName(suffix = ''): string {
  return `test-${nextNumber()}${suffix}`
}

export function endpointOf(mesh: LoopbackMesh, id = 'n1'): string {
  return `http://127.0.0.1:${mesh.node(id).adapterPorts.sqs}`
}

/** The client retries nothing, and sends each request to this endpoint, whatever the queue's URL says. */
export function settingsFor(endpoint: string, credentials = ANY_KEY) {
  return { endpoint, region: 'eu-west-1', credentials, maxAttempts: 1, useQueueUrlAsEndpoint: false }
}

/** It is closed after the test. */
export function sqsAt(endpoint: string, credentials = ANY_KEY): SQS {
  const sqs = new SQS(settingsFor(endpoint, credentials))
  closeAfterTest({ close: async () => sqs.destroy() })
  return sqs
}

/** Call it at the top level of a test file. The result is usable within the tests. */
export function useCluster(count = 1, options: Parameters<typeof LoopbackMesh.start>[0] = {}): () => LoopbackMesh {
  let mesh: LoopbackMesh
  beforeAll(async () => {
    mesh = await LoopbackMesh.start({ ...SQS_PORT, ...options }, count)
  })
  afterAll(() => mesh.close())
  return () => mesh
}

/** The name of the error with which the call fails. */
export function errorOf(call: Promise<unknown>): Promise<string> {
  return call.then(
    () => 'no error',
    ({ name }) => name,
  )
}

/** A new queue, with short forms of the calls on it. */
export async function newQueue(sqs: SQS, Attributes: Record<string, string> = {}) {
  const name = newName('FifoQueue' in Attributes ? '.fifo' : '')
  const { QueueUrl } = await sqs.createQueue({ QueueName: name, Attributes })
  return queueAt(sqs, name, QueueUrl)
}

export function queueAt(sqs: SQS, name: string, QueueUrl = `http://127.0.0.1/1/${name}`) {
  const all = { MaxNumberOfMessages: 10, MessageSystemAttributeNames: ['All' as const], MessageAttributeNames: ['All'] }
  const receive = async (options: Partial<ReceiveMessageRequest> = {}) =>
    (await sqs.receiveMessage({ QueueUrl, ...all, ...options })).Messages ?? []
  const attributes = async () => (await sqs.getQueueAttributes({ QueueUrl, AttributeNames: ['All'] })).Attributes!
  return {
    name,
    QueueUrl,
    arn: `arn:aws:sqs:eu-west-1:000000000000:${name}`,
    send: (MessageBody: string, more = {}) => sqs.sendMessage({ QueueUrl, MessageBody, ...more }),
    receive,
    bodies: async (options: Partial<ReceiveMessageRequest> = {}) => (await receive(options)).map(({ Body }) => Body),
    delete: (message?: Message) => sqs.deleteMessage({ QueueUrl, ReceiptHandle: message!.ReceiptHandle }),
    hide: (message: Message | undefined, VisibilityTimeout: number) =>
      sqs.changeMessageVisibility({ QueueUrl, ReceiptHandle: message!.ReceiptHandle, VisibilityTimeout }),
    attributes,
    /** Ready, in flight and delayed. */
    async counts() {
      const values: Record<string, string> = await attributes()
      return ['', 'NotVisible', 'Delayed'].map((end) => Number(values[`ApproximateNumberOfMessages${end}`]))
    },
  }
}
