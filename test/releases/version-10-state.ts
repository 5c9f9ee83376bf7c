/**
 * Writes, reads and continues the state of the features that came with release 0.8.0 and machine version 10:
 * placeholders, quotas for each identity, paused schedules, delayed exchanges, and TTLs that count an outage.
 */
import assert from 'node:assert/strict'
import amqp from 'amqplib'
import type { Client } from '../../client/index.ts'
import { type AdapterPorts, TOKEN, withRedis } from './protocol-clients.ts'

/** Connects as the customer with this `sub`. */
export type Customers = (sub: string) => Promise<Client>

export interface Version10Report {
  readonly jobId: string
  readonly state: object
}

/** The claims of a customer's token, besides `sub`. */
export const CUSTOMER = { tier: 'customer' }
const DAY_MS = 86_400_000
const YEARLY = { cron: '0 0 1 1 *' }
const SCHEDULES = ['paused', 'orphaned', 'cart.cy.reminder']
/** This time has passed when the release script ends. */
const SHORT_TTL_MS = 60_000

/** Returns the id of a customer's job. */
export async function writeVersion10State(client: Client, ports: AdapterPorts, customers: Customers): Promise<string> {
  await client.queue('checkouts').declare()
  await client.admin.setUser('customer', {
    trust: { 'corp:tier=customer': true },
    rights: { queues: ['cart.{{sub}}.#'], write: ['checkouts'] },
    quotas: {
      queuedMessages: 8,
      messagesPerSecond: 1_000,
      bytesPerSecond: 1_000_000,
      connectionsPerIdentity: 5,
      privateQueuesPerIdentity: 1,
    },
  })
  const cy = await customers('cy')
  const { id } = await cy.queue('checkouts').send('first', { dedupId: 'order-1', dedupMs: 200_000 })
  await cy.queue('cart.cy').declare()
  await cy.schedule('cart.cy.reminder', YEARLY, { queue: 'cart.cy' })
  await cy.pauseSchedule('cart.cy.reminder')
  await cy.close()

  await client.queue('new-year').declare()
  await client.schedule('paused', YEARLY, { queue: 'new-year' })
  await client.pauseSchedule('paused')
  await client.admin.setUser('former', {
    tokens: { main: 'the-token-of-a-former-user' },
    rights: { queues: ['new-year'] },
  })
  await client.schedule('orphaned', YEARLY, { queue: 'new-year' })
  const { schedules = [] } = await client.admin.exportDefinitions()
  const orphaned = schedules.find(({ schedule }) => schedule === 'orphaned')!
  await client.admin.importDefinitions({ schedules: [{ ...orphaned, owner: 'former' }] })
  await client.admin.removeUser('former')

  await withChannel(ports, async (channel) => {
    await channel.assertExchange('reminders', 'x-delayed-message', { arguments: { 'x-delayed-type': 'direct' } })
    channel.publish('reminders', 'due', Buffer.from('tomorrow'), { headers: { 'x-delay': DAY_MS } })
    await channel.waitForConfirms()
  })
  await client.queue('perishable').declare()
  return id
}

/** Leaves commands in the log after the last checkpoint. Their TTLs end while no node runs. */
export async function writeLateVersion10State(client: Client, ports: AdapterPorts): Promise<void> {
  await client.resumeSchedule('paused')
  await client.pauseSchedule('paused')
  await client.queue('perishable').send('stale', { ttlMs: SHORT_TTL_MS })
  await withRedis(ports, (redis) => redis.set('short-lived', 'stale', 'PX', SHORT_TTL_MS))
}

/** The definitions have the permissions and the quotas. */
export async function readVersion10State(client: Client): Promise<object> {
  const schedules = await Promise.all(SCHEDULES.map((id) => client.getSchedule(id)))
  return {
    schedules: schedules.map((each) => [each?.owner, each?.paused ?? false, each?.problem?.kind ?? '']),
    delayed: (await client.queue('meshmq.delayed').stats({ consistent: true })).delayed,
  }
}

/** The key has outlived its TTL, although the cluster has hardly run. Only a restored backup keeps the message. */
export async function expectOutageCounted(client: Client, ports: AdapterPorts, isRestored: boolean): Promise<void> {
  assert.equal(await withRedis(ports, (redis) => redis.get('short-lived')), null)
  if (!isRestored) assert.deepEqual(await client.queue('perishable').receive(), [])
}

export async function expectVersion10Continues(
  client: Client,
  ports: AdapterPorts,
  customers: Customers,
  jobId: string,
): Promise<void> {
  const [cy, dee] = [await customers('cy'), await customers('dee')]
  assert.equal((await cy.queue('checkouts').status(jobId)).state, 'waiting')
  await assert.rejects(dee.queue('checkouts').status(jobId), { code: 'Forbidden' })
  await assert.rejects(dee.queue('cart.cy').send('not mine'), { code: 'Forbidden' })
  await assert.rejects(dee.resumeSchedule('cart.cy.reminder'))
  await cy.runSchedule('cart.cy.reminder')
  // With its first job and that run, the customer has two of the four messages that are its share.
  for (const body of ['third', 'fourth']) await cy.queue('checkouts').send(body)
  await assert.rejects(cy.queue('checkouts').send('fifth'), { code: 'LimitExceeded' })
  await cy.queue('cart.cy.own').declare({ exclusive: true })
  await assert.rejects(cy.queue('cart.cy.more').declare({ exclusive: true }), { code: 'LimitExceeded' })

  for (const id of ['paused', 'orphaned']) {
    await client.resumeSchedule(id)
    const { paused, problem } = (await client.getSchedule(id))!
    assert.deepEqual([paused ?? false, problem], [false, undefined])
  }

  // The exchange routes the message only now, so it reaches a queue that was bound after it was published.
  await withChannel(ports, async (channel) => {
    await channel.assertQueue('reminded')
    await channel.bindQueue('reminded', 'reminders', 'due')
  })
  const waiting = client.queue('meshmq.delayed')
  for (const { id } of (await waiting.list({ state: 'delayed' })).messages) await waiting.promote(id)
  const [reminder] = await client.queue('reminded').receive({ waitMs: 20_000 })
  assert.equal(Buffer.from(reminder!.body as Uint8Array).toString(), 'tomorrow')
}

async function withChannel(ports: AdapterPorts, use: (channel: amqp.ConfirmChannel) => Promise<void>): Promise<void> {
  const connection = await amqp.connect(`amqp://any:${TOKEN}@127.0.0.1:${ports.amqp}`)
  await use(await connection.createConfirmChannel()).finally(() => connection.close())
}
