import amqp from 'amqplib'
import { beforeAll, expect, it } from 'vitest'
import { eventually } from '../support/eventually.ts'
import { startCluster } from './for-test.ts'
import { packMeshmq } from './packed.ts'

const DAY_MS = 86_400_000

beforeAll(packMeshmq, 200_000)

it('deletes the exclusive queue of an AMQP connection with its node, whatever the lease of sessions', async () => {
  const cluster = await startCluster({ sessionLeaseMs: DAY_MS, amqp: { listen: '127.0.0.1:0' } })
  // Spring numbers its connections, so the new one has another name.
  const declare = async (id: string) => {
    const status = await fetch(`${cluster.node(id).url.replace('ws:', 'http:')}/status`)
    const { adapters } = (await status.json()) as { adapters: { amqp: { address: string } } }
    const clientProperties = { connection_name: id }
    const connection = await amqp.connect(`amqp://${adapters.amqp.address}`, { clientProperties })
    const channel = (await connection.on('error', () => {}).createChannel()).on('error', () => {})
    return await channel.assertQueue('replies', { exclusive: true }).then(
      () => 'declared',
      (error: { code?: number }) => connection.close().then(() => error.code),
    )
  }
  expect([await declare('n1'), await declare('n2')]).toEqual(['declared', 405])

  await cluster.node('n1').kill()
  await eventually(async () => (await declare('n2').catch(() => 'no quorum yet')) === 'declared')
})
