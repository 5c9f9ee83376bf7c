/** Virtual hosts, as AMQP clients and operators see them. */
import { once } from 'node:events'
import { expect, it } from 'vitest'
import { eventually } from '../../support/eventually.ts'
import { bodiesOf, connect, fill, nextOf, openChannel, rejectionOf, sdk } from './rabbit.ts'

let hosts = 0

async function newHost(): Promise<string> {
  const name = `host${++hosts}`
  await (await sdk()).admin.addVirtualHost(name)
  return name
}

it('an unknown virtual host is refused', async () => {
  await expect(connect('unknown')).rejects.toThrow('ConnectionClose')
})

it.each(['shop', '/prod', 'eu.west 1'])('the queues and exchanges of %s are its own', async (name) => {
  const client = await sdk()
  await client.admin.addVirtualHost(name)
  const [inside, outside] = [await openChannel(name), await openChannel()]
  for (const channel of [inside, outside]) {
    await channel.assertQueue('my orders')
    await channel.bindQueue('my orders', 'amq.topic', '#')
  }
  inside.publish('amq.topic', 'a', Buffer.from('topic inside'))
  await fill(inside, 'my orders', 'inside')
  await client.publish('a', 'topic outside')
  await fill(outside, 'my orders', 'outside')

  expect((await nextOf(inside, 'my orders')).fields).toMatchObject({ exchange: 'amq.topic', routingKey: 'a' })
  expect((await nextOf(inside, 'my orders')).fields).toMatchObject({ exchange: '', routingKey: 'my orders' })
  expect(await bodiesOf(inside, 'my orders')).toEqual([])
  expect(await bodiesOf(outside, 'my orders')).toEqual(['topic outside', 'outside'])
  const { prefix } = (await client.admin.virtualHosts()).find((each) => each.name === name)!
  await client.queue(`${prefix}.my%20orders`).send('from the SDK')
  expect((await nextOf(inside, 'my orders')).fields).toMatchObject({ exchange: '', routingKey: 'my orders' })
  const { message } = await rejectionOf((channel) => channel.checkQueue('none'), await connect(name))
  expect(message).toContain(`no queue 'none' in vhost '${name}'`)
})

it('a client of / may use a name with the prefix of a virtual host, and gets a queue of its own', async () => {
  const host = await newHost()
  const [inside, outside] = [await openChannel(host), await openChannel()]
  await inside.assertQueue('jobs')
  expect(await rejectionOf((channel) => channel.checkQueue(`${host}.jobs`))).toMatchObject({ code: 404 })
  await outside.assertQueue(`${host}.jobs`)
  await fill(outside, `${host}.jobs`, 'direct')
  // The key of a dead letter becomes a queue name too.
  await outside.assertQueue(`${host}-wait`, { messageTtl: 0, deadLetterExchange: '' })
  await outside.bindQueue(`${host}-wait`, 'amq.direct', `${host}.jobs`)
  outside.publish('amq.direct', `${host}.jobs`, Buffer.from('dead'))
  await outside.waitForConfirms()

  expect((await nextOf(outside, `${host}.jobs`)).fields.routingKey).toBe(`${host}.jobs`)
  expect(String((await nextOf(outside, `${host}.jobs`)).content)).toBe('dead')
  expect(await bodiesOf(inside, 'jobs')).toEqual([])
  await expect((await sdk()).admin.removeVirtualHost(host, { force: true })).rejects.toThrow(`${host}%2Ejobs`)
  await inside.checkQueue('jobs')
})

it.each(['AMQP', 'the SDK'])('a dead letter from %s keeps its key, and its history has local names', async (sender) => {
  const host = await newHost()
  const channel = await openChannel(host)
  await channel.assertExchange('retry', 'direct')
  await channel.assertQueue('work', { deadLetterExchange: 'retry' })
  await channel.assertQueue('wait', { messageTtl: 0, deadLetterExchange: '' })
  await channel.bindQueue('wait', 'retry', 'work')
  if (sender === 'AMQP') await fill(channel, 'work', 'job')
  else await (await sdk()).queue(`${host}.work`).send('job')
  channel.reject(await nextOf(channel, 'work'), false)

  const { fields, properties } = await nextOf(channel, 'work')
  expect(fields).toMatchObject({ exchange: '', routingKey: 'work' })
  expect(properties.headers!['x-death']).toMatchObject([
    { queue: 'wait', exchange: 'retry', 'routing-keys': ['work'] },
    { queue: 'work', exchange: '', 'routing-keys': ['work'] },
  ])
})

it.each([
  ['its own', {}, { exchange: '', queue: 'work #1', reason: 'rejected' }],
  ['republished', { 'x-first-death-reason': 'maxlen', 'x-first-death-queue': 'a' }, { queue: 'a', reason: 'maxlen' }],
])('a headers exchange routes by the death headers that a consumer gets, with %s first ones', async (_, own, first) => {
  const channel = await openChannel(await newHost())
  const named = (which: string, death: object) => Object.entries(death).map(([k, v]) => [`x-${which}-death-${k}`, v])
  const last = { exchange: 'retry', queue: 'wait', reason: 'expired' }
  const headers = Object.fromEntries([...named('first', first), ...named('last', last)])
  await channel.assertExchange('retry', 'fanout')
  await channel.assertExchange('sorted', 'headers', { alternateExchange: 'amq.fanout' })
  await channel.assertQueue('work #1', { deadLetterExchange: 'retry' })
  await channel.assertQueue('wait', { messageTtl: 0, deadLetterExchange: 'sorted' })
  for (const queue of ['matched', 'unmatched']) await channel.assertQueue(queue)
  await channel.bindQueue('wait', 'retry', '')
  await channel.bindQueue('matched', 'sorted', '', { 'x-match': 'all-with-x', ...headers })
  await channel.bindQueue('unmatched', 'amq.fanout', '')
  channel.sendToQueue('work #1', Buffer.from('job'), { headers: own })
  channel.reject(await nextOf(channel, 'work #1'), false)
  const count = async (queue: string) => (await channel.checkQueue(queue)).messageCount
  await eventually(async () => (await count('matched')) + (await count('unmatched')) > 0)
  expect(await count('unmatched')).toBe(0)
  expect((await nextOf(channel, 'matched')).properties.headers).toMatchObject(headers)
})

it('amq.rabbitmq.reply-to can be declared, and an SDK client replies into the virtual host', async () => {
  const host = await newHost()
  const [channel, client] = [await openChannel(host), await sdk()]
  expect(await channel.assertQueue('amq.rabbitmq.reply-to')).toMatchObject({ messageCount: 0, consumerCount: 1 })
  await channel.checkQueue('amq.rabbitmq.reply-to')
  await channel.assertQueue('requests')
  await client.queue(`${host}.requests`).consume(({ replyTo }) => client.queue(replyTo!).send('pong'))
  const reply = await new Promise<Buffer>((resolve) => {
    void channel
      .consume('amq.rabbitmq.reply-to', (message) => resolve(message!.content), { noAck: true })
      .then(() => channel.sendToQueue('requests', Buffer.from('ping'), { replyTo: 'amq.rabbitmq.reply-to' }))
  })
  expect(String(reply)).toBe('pong')
})

it('a prefix that is in use needs adopt, and keep reverses that', async () => {
  const [{ admin }, outside] = [await sdk(), await openChannel()]
  await outside.assertQueue('old.jobs')
  await fill(outside, 'old.jobs', 'a', 'b')
  await expect(admin.addVirtualHost('old')).rejects.toThrow("in use by the queue 'old.jobs'")
  await admin.addVirtualHost('old', { adopt: true })
  expect((await (await openChannel('old')).checkQueue('jobs')).messageCount).toBe(2)
  await admin.removeVirtualHost('old', { keep: true })
  expect(await bodiesOf(outside, 'old.jobs')).toEqual(['a', 'b'])
})

it('an adopted queue can be redeclared with the local name of its dead-letter exchange', async () => {
  await (await openChannel()).assertQueue('adopted.jobs', { deadLetterExchange: 'adopted.dlx' })
  await (await sdk()).admin.addVirtualHost('adopted', { adopt: true })
  const inside = await openChannel('adopted')
  expect(await inside.assertQueue('jobs', { deadLetterExchange: 'dlx' })).toMatchObject({ queue: 'jobs' })
  await expect(inside.assertQueue('jobs', { deadLetterExchange: 'other' })).rejects.toThrow('406')
})

it('a removal needs force while there are queues, and closes the connections', async () => {
  const host = await newHost()
  const [client, connection] = [await sdk(), await connect(host)]
  const channel = await connection.createChannel()
  await channel.assertExchange('events', 'fanout')
  await channel.assertQueue('', { exclusive: true })
  await client.queue(`${host}.dead`).declare()
  await client.queue(`${host}.jobs`).declare({ deadLetter: `${host}.dead` })
  await expect(client.admin.removeVirtualHost(host)).rejects.toMatchObject({ code: 'Precondition' })

  const closed = once(connection, 'close')
  await client.admin.removeVirtualHost(host, { force: true })
  expect(await closed).toMatchObject([{ code: 320 }])
  await expect(connect(host)).rejects.toThrow()
  expect((await client.admin.exchanges()).filter(({ exchange }) => exchange.startsWith(host))).toEqual([])
})

it('a publish to a removed virtual host is not confirmed', async () => {
  const host = await newHost()
  const channel = await openChannel(host)
  await channel.assertQueue('jobs')
  await (await sdk()).admin.removeVirtualHost(host, { keep: true })
  await expect(fill(channel, 'jobs', 'late')).rejects.toThrow()
})

it('an override for the prefix counts as a use, and keep does not cut a dead-letter route', async () => {
  const { admin } = await sdk()
  await admin.setQueues('ruled.#', { ttlMs: 60_000 })
  await expect(admin.addVirtualHost('ruled')).rejects.toThrow("the override for 'ruled.#'")
  const host = await newHost()
  await (await openChannel(host)).assertQueue('jobs', { deadLetterExchange: '', deadLetterRoutingKey: 'dead' })
  await expect(admin.removeVirtualHost(host, { keep: true })).rejects.toThrow('would drop its messages')
})

it('the dead letter of an SDK queue keeps its full name as its key', async () => {
  const [client, channel] = [await sdk(), await openChannel()]
  await channel.assertQueue('sdk-dead')
  await channel.bindQueue('sdk-dead', 'amq.direct', 'a%2Fb')
  await client.queue('a%2Fb').declare({ ttlMs: 0, deadLetter: { exchange: 'amq.direct' } })
  await client.queue('a%2Fb').send('job')
  expect((await nextOf(channel, 'sdk-dead')).fields.routingKey).toBe('a%2Fb')
})

it('force deletes nothing if a queue of the virtual host is needed from outside', async () => {
  const [host, client] = [await newHost(), await sdk()]
  for (const queue of ['jobs', 'dead']) await client.queue(`${host}.${queue}`).declare()
  await client.queue(`${host}-outside`).declare({ deadLetter: `${host}.dead` })
  await expect(client.admin.removeVirtualHost(host, { force: true })).rejects.toThrow(`'${host}-outside'`)
  await client.queue(`${host}.jobs`).stats()
})

it('adopt takes dead-letter routes within the prefix along, and refuses those that leave it', async () => {
  const [{ admin }, outside] = [await sdk(), await openChannel()]
  await outside.assertQueue('app.work', { deadLetterExchange: '', deadLetterRoutingKey: 'app.dead' })
  await outside.assertQueue('app.wait', { deadLetterExchange: 'amq.direct' })
  await expect(admin.addVirtualHost('app', { adopt: true })).rejects.toThrow("'app.wait' cannot be adopted")
  await outside.deleteQueue('app.wait')
  await admin.addVirtualHost('app', { adopt: true })
  await (await openChannel('app')).assertQueue('work', { deadLetterExchange: '', deadLetterRoutingKey: 'dead' })
})

it('a mandatory reply to a requester that has gone is not returned', async () => {
  const channel = await openChannel(await newHost())
  const returned: string[] = []
  channel.on('return', ({ fields }) => returned.push(fields.routingKey))
  for (const key of ['amq.rabbitmq.reply-to.g-gone', 'none']) channel.sendToQueue(key, Buffer.of(), { mandatory: true })
  await channel.waitForConfirms()
  expect(returned).toEqual(['none'])
})
