/**
 * A saga: a trip needs a flight, a hotel and a car from three services. If one refuses, or fails in all its attempts, the
 * bookings are cancelled.
 *
 * The saga's state is its message. Each step acknowledges that and sends the next in one transaction, so a crash neither
 * loses nor forks a saga. A step may run twice, so the services take the trip's id as an idempotency key.
 */
import assert from 'node:assert/strict'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { callTopic, connect, type Message, queueContract } from 'meshmq'
import { startNode } from 'meshmq/node'

const server = 'ws://127.0.0.1:7414'
const dataDir = await mkdtemp(join(tmpdir(), 'meshmq-saga-'))
const node = await startNode({ id: 'n1', listen: '127.0.0.1:7414', dataDir, cluster: { n1: server } })
await node.ready()
const client = await connect(server, { logger: false })

interface Saga {
  readonly trip: string
  /** How many of the steps are booked, or may be. */
  readonly booked: number
}

const steps = ['flight', 'hotel', 'car'].map((service) => ({
  service,
  book: callTopic<string, void, { SoldOut: { service: string } }>(`${service}.book`),
  cancel: callTopic<string, void>(`${service}.cancel`),
}))
const booking = queueContract<Saga>('booking-trips')
const stuck = queueContract<Saga>('stuck-trips')
const cancelling = queueContract<Saga>('cancelling-trips')
const ended = queueContract<Saga>('ended-trips')

const bookings = new Map<string, 'booked' | 'cancelled'>()
for (const { service, book, cancel } of steps) {
  await client.respond(book, ({ body: trip }) => {
    if (service === 'car' && trip === 'venice') throw book.error('SoldOut', { service })
    // A request that has timed out may still run after its cancellation, and must not book again.
    bookings.getOrInsert(`${trip} ${service}`, 'booked')
    if (service === 'hotel' && trip === 'oslo') throw new Error('the room is booked, but the confirmation has failed')
  })
  await client.respond(cancel, ({ body: trip }) => void bookings.set(`${trip} ${service}`, 'cancelled'))
}

// Only a booking gives up. A cancellation is retried until it succeeds.
for (const queue of [stuck, cancelling, ended]) await client.queue(queue).declare()
await client.queue(booking).declare({ maxAttempts: 3, retry: { initialMs: 50 }, deadLetter: stuck.name })

function moveOn(message: Message<Saga>, queue: typeof booking, booked: number): Promise<unknown> {
  return client.transaction((tx) => {
    tx.ack(message)
    tx.send(queue, { trip: message.body.trip, booked })
  })
}

await client.queue(booking).consume(async (message) => {
  const { trip, booked } = message.body
  const { book } = steps[booked]!
  try {
    await client.request(book, trip)
  } catch (error) {
    // Any error but a refusal leaves the outcome open, so the step is retried.
    if (!book.isError(error, 'SoldOut')) throw error
    console.log(trip, 'has no', error.cause.data.service)
    return await moveOn(message, booked === 0 ? ended : cancelling, booked)
  }
  return await moveOn(message, booked + 1 === steps.length ? ended : booking, booked + 1)
})

// Any attempt of the step that has given up may have booked, so that step is cancelled too.
await client.queue(stuck).consume((message) => moveOn(message, cancelling, message.body.booked + 1))

await client.queue(cancelling).consume(async (message) => {
  const left = message.body.booked - 1
  await client.request(steps[left]!.cancel, message.body.trip)
  await moveOn(message, left === 0 ? ended : cancelling, left)
})

for (const trip of ['lisbon', 'venice', 'oslo']) {
  await client.queue(booking).send({ trip, booked: 0 })
  const [end] = await client.queue(ended).receive({ waitMs: 30_000 })
  console.log(trip, end!.body.booked === 0 ? 'is cancelled' : 'is booked')
  await end!.ack()
}
assert.deepEqual(Object.fromEntries(bookings), {
  'lisbon flight': 'booked',
  'lisbon hotel': 'booked',
  'lisbon car': 'booked',
  'venice flight': 'cancelled',
  'venice hotel': 'cancelled',
  'oslo flight': 'cancelled',
  'oslo hotel': 'cancelled',
})

await client.close()
await node.stop()
await rm(dataDir, { recursive: true })
console.log('done')
