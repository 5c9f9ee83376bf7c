import { once } from 'node:events'
import { rmSync } from 'node:fs'
import { connect } from 'node:net'
import { expect, it, onTestFinished } from 'vitest'
import { environmentOf } from '../../../jepsen-lite/application/environment.ts'
import { probe } from '../../../jepsen-lite/application/probe.ts'
import { Cluster } from '../../../jepsen-lite/cluster/cluster.ts'
import { claimPorts } from '../../../jepsen-lite/cluster/ports.ts'
import { seeded } from '../../../jepsen-lite/random.ts'
import { program } from '../../cli/run-cli.ts'
import { realDiskFolder } from '../../support/place.ts'

it("gives the commands addresses that lead to each adapter, and that the clients' faults cut", {
  timeout: 120_000,
}, async () => {
  const folder = realDiskFolder()
  const options = { nodes: 1, folder, bin: program, nodeOptions: probe.nodeOptions, random: seeded(1) }
  const cluster = await Cluster.start({ ...options, hasAdapterProxies: true })
  onTestFinished(async () => {
    await cluster.shutDown()
    rmSync(folder, { recursive: true, force: true })
  })
  const env = environmentOf(cluster, folder)
  const portOf = (name: string) => Number(env[name]!.split(':').at(-1))
  const ask = async (name: string, request: Buffer | string) => {
    const socket = connect(portOf(name), '127.0.0.1')
    socket.write(request)
    const [answer] = await once(socket, 'data').finally(() => socket.destroy())
    return answer as Buffer
  }
  // Kafka's Metadata request, version 1, for no topics.
  const metadata = Buffer.from('0000000e0003000100000001ffff00000000', 'hex')
  const questions = {
    MESHMQ_REDIS_URLS: 'PING\r\n',
    MESHMQ_AMQP_URLS: 'AMQP\0\0\x09\x01',
    MESHMQ_SQS_ENDPOINTS: 'GET / HTTP/1.1\r\nHost: localhost\r\n\r\n',
    MESHMQ_KAFKA_BROKERS: metadata,
  }
  const [redis, amqp, sqs, kafka] = await Promise.all(Object.entries(questions).map((each) => ask(...each)))
  expect([redis, amqp, sqs].map(String)).toEqual([
    '+PONG\r\n',
    expect.stringContaining('PLAIN'),
    expect.stringMatching(/^HTTP/),
  ])
  expect(kafka!.readInt32BE(kafka!.indexOf('127.0.0.1') + '127.0.0.1'.length)).toBe(portOf('MESHMQ_KAFKA_BROKERS'))

  await cluster.links.impair('clients', 'n1', { type: 'refuse' })
  for (const each of Object.entries(questions)) await expect(ask(...each)).rejects.toThrow('ECONNREFUSED')
})

it('names the ports that a run needs if one of them is taken', async () => {
  const { ports, release } = await claimPorts(1)
  onTestFinished(release)
  const port = ports[0]!
  await expect(claimPorts(6, port)).rejects.toThrow(`the run needs the ports ${port} to ${port + 5}`)
})
