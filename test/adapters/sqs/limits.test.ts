/** One request, or one connection, takes only a bounded share of a node. */
import { request } from 'node:http'
import { connect } from 'node:net'
import { expect, it } from 'vitest'
import { closeAfterTest } from '../../support/close-after-test.ts'
import { eventually } from '../../support/eventually.ts'
import { endpointOf, errorOf, newQueue, sqsAt, useCluster } from './cluster.ts'

const mesh = useCluster()
const newSqs = () => sqsAt(endpointOf(mesh()))

it('A request with too many values is refused, but commas in a message are no values', async () => {
  const queue = await newQueue(newSqs())
  const body = '\\",[{'.repeat(20_000)
  await queue.send(body)
  expect(await errorOf(queue.receive({ MessageAttributeNames: Array(20_000).fill('\\') }))).toBe(
    'SerializationException',
  )
  expect(await queue.bodies()).toEqual([body])
})

it('A name or a policy that is far too long is refused before it is matched or parsed', async () => {
  const sqs = newSqs()
  const { QueueUrl } = await newQueue(sqs)
  const name = 'a.'.repeat(200)
  const calls = [
    sqs.getQueueUrl({ QueueName: name }),
    sqs.listMessageMoveTasks({ SourceArn: `arn:aws:sqs:x:1:${name}` }),
    sqs.setQueueAttributes({ QueueUrl, Attributes: { Policy: `{${' '.repeat(300_000)}}` } }),
  ]
  expect(await Promise.all(calls.map(errorOf))).toEqual([
    'InvalidParameterValue',
    'InvalidParameterValue',
    'InvalidAttributeValue',
  ])
})

it('Long polls with chunked bodies do not use up the memory for large bodies', async () => {
  const { name, QueueUrl } = await newQueue(newSqs())
  const client = closeAfterTest(await mesh().client('n1'))
  const polls = 8
  for (let i = 0; i < polls; i++) {
    const headers = { 'x-amz-target': 'AmazonSQS.ReceiveMessage', 'transfer-encoding': 'chunked' }
    const poll = request(endpointOf(mesh()), { method: 'POST', headers }).on('error', () => {})
    poll.end(JSON.stringify({ QueueUrl, WaitTimeSeconds: 20 }))
    closeAfterTest({ close: async () => void poll.destroy() })
  }
  await eventually(async () => (await client.queue(name).consumers()).length === polls, { withinMs: 15_000 })
})

it('A pipelined request starts when the response before it is written', async () => {
  const [first, second] = [await newQueue(newSqs()), await newQueue(newSqs())]
  const client = closeAfterTest(await mesh().client('n1'))
  await second.send('second job')
  const socket = connect(mesh().node('n1').adapterPorts.sqs!, '127.0.0.1')
  closeAfterTest({ close: async () => void socket.destroy() })
  let responses = ''
  socket.on('data', (chunk) => {
    responses += chunk
  })
  const poll = ({ name }: { name: string }) =>
    `POST /1/${name}?Action=ReceiveMessage&WaitTimeSeconds=20 HTTP/1.1\r\nhost: 127.0.0.1\r\n\r\n`
  socket.write(poll(first) + poll(second))
  await eventually(async () => (await client.queue(first.name).consumers()).length === 1)
  expect(await second.counts()).toEqual([1, 0, 0])
  await first.send('first job')
  await eventually(() => /first job.*second job/s.test(responses))
})
