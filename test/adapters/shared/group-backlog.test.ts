/** A group without workers has taken nothing from its stream. Every protocol and tool must still show its backlog. */
import amqp from 'amqplib'
import { expect, it } from 'vitest'
import { runCli } from '../../cli/run-cli.ts'
import { closeAfterTest } from '../../support/close-after-test.ts'
import { endpointOf, sqsAt, useCluster } from '../sqs/cluster.ts'

const mesh = useCluster(1, { amqp: { listen: '127.0.0.1:0' } })

async function groupWithBacklog(name: string): Promise<string> {
  const stream = (await mesh().client('n1')).stream(name)
  await stream.declare({ retention: 'forever', partitions: 3 })
  await stream.group('billing').declare({ maxLength: 5, overflow: 'reject' })
  await Promise.all(Array.from({ length: 50 }, (_, i) => stream.append(name, i, { key: `k${i}` })))
  return `${name}.billing`
}

it('AMQP, SQS, the management API and the metrics count the unread messages', async () => {
  const name = await groupWithBacklog('orders')
  const get = (path: string) =>
    fetch(mesh().url('n1').replace('ws:', 'http:') + path, {
      headers: { authorization: `Basic ${btoa('guest:guest')}` },
    })
  expect(await (await get(`/api/queues/%2F/${name}`)).json()).toMatchObject({ messages: 50, messages_ready: 50 })
  const metrics = await (await get('/metrics')).text()
  expect(metrics).toMatch(/^meshmq_queue_messages_ready\{.*orders\.billing.*\} 50$/m)
  const { Attributes } = await sqsAt(endpointOf(mesh())).getQueueAttributes({
    QueueUrl: `http://127.0.0.1/1/${name}`,
    AttributeNames: ['ApproximateNumberOfMessages'],
  })
  expect(Attributes).toEqual({ ApproximateNumberOfMessages: '50' })
  const connection = closeAfterTest(await amqp.connect(`amqp://127.0.0.1:${mesh().node('n1').adapterPorts.amqp}`))
  const channel = (await connection.createChannel()).on('error', () => {})
  expect(await channel.checkQueue(name)).toMatchObject({ messageCount: 50 })
  expect(await channel.get(name)).toMatchObject({ fields: { messageCount: 49 } })
  await expect(channel.deleteQueue(name, { ifEmpty: true })).rejects.toThrow('not empty')
})

it('The checks, listings and warnings of the CLI count them', async () => {
  const name = await groupWithBacklog('payments')
  const output = async (...args: string[]) => {
    const { stdout, stderr } = await runCli(args, { environment: { MESHMQ_SERVERS: mesh().url('n1') } })
    return stdout + stderr
  }
  expect(await output('check', 'queue', name, '--warning', '10', '--critical', '20')).toMatch(/CRITICAL.* 50 messages/)
  expect(await output('check', 'lag', name)).toContain(`a message has waited in '${name}'`)
  expect(await output('queue', 'ls')).toMatch(/payments\.billing.* 50 /)
  expect(await output('queue', 'peek', name)).toMatch(/^payments \d+\n$/)
  expect(await output('queue', 'purge', name, '--yes')).toContain('deleted 50 waiting')
})
