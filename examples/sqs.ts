/**
 * Clients of SQS and the SDK share a queue, in both directions. The example needs the package `@aws-sdk/client-sqs`.
 */
import assert from 'node:assert/strict'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { SQS } from '@aws-sdk/client-sqs'
import { connect } from 'meshmq'
import { startNode } from 'meshmq/node'

const server = 'ws://127.0.0.1:7217'

// A cluster of one node in this process; `npx meshmq dev --sqs` runs one of three processes.
const dataDir = await mkdtemp(join(tmpdir(), 'meshmq-sqs-'))
const sqsPort = { listen: '127.0.0.1:7218' }
const node = await startNode({ id: 'n1', listen: '127.0.0.1:7217', dataDir, cluster: { n1: server }, sqs: sqsPort })
await node.ready()
// A cluster without users takes any key from loopback.
const credentials = { accessKeyId: 'any', secretAccessKey: 'any' }
const sqs = new SQS({ endpoint: `http://${sqsPort.listen}`, region: 'us-east-1', credentials })
const client = await connect(server)

// A handler of the SDK gets the text, and the attributes as headers. It sends its answer to another queue.
const photos = await sqs.createQueue({ QueueName: 'photos' })
const { QueueUrl } = await sqs.createQueue({ QueueName: 'thumbnails' })
await client.queue<string>('photos').consume(async ({ body, headers }) => {
  console.log(`handler: ${body}`, headers)
  await client.queue('thumbnails').send({ photo: body, width: headers?.width })
})
await sqs.sendMessage({
  QueueUrl: photos.QueueUrl,
  MessageBody: 'lake.jpg',
  MessageAttributes: { width: { DataType: 'Number', StringValue: '200' } },
})

// A client of SQS gets a value of the SDK as JSON.
const { Messages: [message] = [] } = await sqs.receiveMessage({ QueueUrl, WaitTimeSeconds: 20 })
console.log(`SQS: ${message?.Body}`)
assert.deepEqual(JSON.parse(message!.Body!), { photo: 'lake.jpg', width: 200 })

// The message is in flight until it is deleted, whatever happens to connections and nodes.
assert.equal((await client.find(message!.MessageId!)).copies[0]?.state, 'held')
await sqs.deleteMessage({ QueueUrl, ReceiptHandle: message!.ReceiptHandle })

sqs.destroy()
await client.close()
await node.stop()
await rm(dataDir, { recursive: true })
console.log('done')
