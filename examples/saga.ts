/**
 * A saga: a trip needs a flight, a hotel and a car from three services. If one refuses, the earlier bookings are cancelled.
 *
 * The saga's state is its message. Each step acknowledges that and sends the next in one transaction, so a crash neither
 * loses nor forks a saga. A step may run twice, so the services take the trip's id as an idempotency key.
 */
import assert from 'node:assert/strict'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { connect, type MeshError } from 'meshmq'
import { startNode } from 'meshmq/node'

const server = 'ws://127.0.0.1:7414'
const dataDir = await mkdtemp(join(tmpdir(), 'meshmq-saga-'))
const node = await startNode({ id: 'n1', listen: '127.0.0.1:7414', dataDir, cluster: { n1: server } })
await node.ready()
const client = await connect(server, { logger: false })

const STEPS = ['flight', 'hotel', 'car']
const bookings = new Set<string>()
for (const service of STEPS) {
  await client.respond<string>(`${service}.book`, ({ body: trip }) => {
    if (service === 'car' && trip === 'venice') throw Object.assign(new Error('no cars'), { code: 'SoldOut', data: {} })
    bookings.add(`${trip} ${service}`)
  })
  await client.respond<string>(`${service}.cancel`, ({ body: trip }) => bookings.delete(`${trip} ${service}`))
}

interface Saga {
  readonly trip: string
  /** How many of the steps are booked. */
  readonly booked: number
  readonly isUndoing: boolean
}

/** Any error but a refusal leaves the outcome open, so the step is retried. */
async function advance({ trip, booked, isUndoing }: Saga): Promise<Saga> {
  try {
    await client.request(isUndoing ? `${STEPS[booked - 1]}.cancel` : `${STEPS[booked]}.book`, trip)
    return { trip, booked: isUndoing ? booked - 1 : booked + 1, isUndoing }
  } catch (error) {
    if (((error as MeshError).cause as { code?: string } | undefined)?.code !== 'SoldOut') throw error
    return { trip, booked, isUndoing: true }
  }
}

const [running, ended] = [client.queue<Saga>('trips'), client.queue<Saga>('ended-trips')]
await Promise.all([running.declare(), ended.declare()])
await running.consume(async (message) => {
  const next = await advance(message.body)
  const isOver = next.booked === (next.isUndoing ? 0 : STEPS.length)
  await client.transaction((tx) => {
    tx.ack(message)
    tx.send(isOver ? ended : running, next)
  })
})

for (const trip of ['lisbon', 'venice']) {
  await running.send({ trip, booked: 0, isUndoing: false })
  const [end] = await ended.receive({ waitMs: 30_000 })
  console.log(trip, end!.body.isUndoing ? 'is cancelled' : 'is booked')
  await end!.ack()
}
assert.deepEqual([...bookings], ['lisbon flight', 'lisbon hotel', 'lisbon car'])

await client.close()
await node.stop()
await rm(dataDir, { recursive: true })
console.log('done')
