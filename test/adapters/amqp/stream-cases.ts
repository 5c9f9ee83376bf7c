/** What stream queues do in RabbitMQ 4. streams.test.ts runs these cases on meshmq, and test/differential on RabbitMQ. */
import type { Channel, ChannelModel, ConfirmChannel, ConsumeMessage, Options } from 'amqplib'
import { describe, expect, it } from 'vitest'
import { eventually } from '../../support/eventually.ts'
import { nextNumber } from '../../support/per-file.ts'

type Arguments = Record<string, unknown>

/** A consumer that acknowledges nothing by itself. */
export class Reading {
  readonly messages: ConsumeMessage[] = []
  tag = ''
  isCancelled = false

  get offsets(): number[] {
    return this.messages.map(({ properties }) => properties.headers!['x-stream-offset'])
  }

  /** Waits for this many messages, and returns the offsets of all. */
  async until(count: number): Promise<number[]> {
    await eventually(() => this.messages.length >= count)
    return this.offsets
  }
}

/** A stream with a new name, and a channel on a connection of its own. */
export class Scene {
  readonly name = `stream.${nextNumber()}`
  readonly connection: ChannelModel
  readonly channel: ConfirmChannel
  /** The error with which the broker closes the channel or the connection. */
  readonly error: Promise<Error & { code: number }>

  private constructor(connection: ChannelModel, channel: ConfirmChannel) {
    this.connection = connection
    this.channel = channel
    this.error = new Promise((resolve) => {
      channel.on('error', resolve)
      connection.on('error', resolve)
    })
  }

  static async on(connection: ChannelModel): Promise<Scene> {
    return new Scene(connection, await connection.createConfirmChannel())
  }

  async declare(given: Arguments = {}, options: Options.AssertQueue = {}, name = this.name): Promise<this> {
    await this.channel.assertQueue(name, { ...options, arguments: { 'x-queue-type': 'stream', ...given } })
    return this
  }

  /** One by one, so that each message is a chunk of its own in RabbitMQ. */
  async fill(count: number, options?: Options.Publish): Promise<this> {
    for (let i = 0; i < count; i++) {
      this.channel.sendToQueue(this.name, Buffer.from(`message ${i}`), options)
      await this.channel.waitForConfirms()
    }
    return this
  }

  async read(
    offset?: unknown,
    prefetch = 100,
    more: Arguments = {},
    channel: Channel = this.channel,
  ): Promise<Reading> {
    const reading = new Reading()
    await channel.prefetch(prefetch)
    const receive = (message: ConsumeMessage | null) => {
      if (message === null) reading.isCancelled = true
      else reading.messages.push(message)
    }
    const given = { ...(offset !== undefined && { 'x-stream-offset': offset }), ...more }
    reading.tag = (await channel.consume(this.name, receive, { arguments: given })).consumerTag
    return reading
  }

  /** Resolves when a further consumer has read the stream. An earlier one has had the time to do so too. */
  async settle(): Promise<void> {
    const channel = await this.connection.createChannel()
    await (await this.read('first', 1, {}, channel)).until(1)
    await channel.close()
  }

  /** The code of the error that the action causes. */
  async codeOf(action: Promise<unknown>): Promise<number> {
    await expect(action).rejects.toThrow()
    return (await this.error).code
  }
}

export function describeStreamQueues(connect: () => Promise<ChannelModel>): void {
  const scene = async () => await Scene.on(await connect())
  const stream = async (messages = 0) => await (await (await scene()).declare()).fill(messages)
  const timestamp = (value: number) => ({ '!': 'timestamp', value })

  describe('declaring a stream', () => {
    it.each<Arguments>([
      { 'x-max-age': '7D', 'x-max-length-bytes': 20_000_000_000, 'x-stream-max-segment-size-bytes': 100_000_000 },
      { 'x-initial-cluster-size': 3, 'x-queue-leader-locator': 'balanced', 'x-stream-filter-size-bytes': 16 },
      { 'x-max-age': '99999999999Y', 'x-max-length-bytes': 0, 'x-consumer-timeout': 60_000 },
    ])('with %o can be repeated', async (given) => {
      const s = await (await (await scene()).declare(given)).declare(given)
      expect(await s.channel.checkQueue(s.name)).toEqual({ queue: s.name, messageCount: 0, consumerCount: 0 })
    })

    it.each([{ durable: false }, { exclusive: true }, { autoDelete: true }])(
      'that is %o fails with 406',
      async (options) => {
        const s = await scene()
        expect(await s.codeOf(s.declare({}, options))).toBe(406)
      },
    )

    it('without a name fails with 406', async () => {
      const s = await scene()
      expect(await s.codeOf(s.declare({}, {}, ''))).toBe(406)
    })

    it.each<Arguments>([
      ...['0s', '1d', '1', '1.5h', 5].map((age) => ({ 'x-max-age': age })),
      { 'x-max-length-bytes': -1 },
      { 'x-stream-max-segment-size-bytes': 3_000_000_001 },
      { 'x-stream-filter-size-bytes': 15 },
      { 'x-initial-cluster-size': 0 },
      { 'x-expires': 1000 },
      { 'x-message-ttl': 1 },
      { 'x-dead-letter-exchange': 'a' },
      { 'x-max-length': 3 },
      { 'x-max-priority': 3 },
      { 'x-overflow': 'drop-head' },
      { 'x-delivery-limit': 3 },
      { 'x-single-active-consumer': true },
    ])('with %o fails with 406', async (given) => {
      const s = await scene()
      expect(await s.codeOf(s.declare(given))).toBe(406)
    })

    it.each<[string, unknown, unknown]>([
      ['x-max-age', '1h', '60m'],
      ['x-max-age', '1h', undefined],
      ['x-max-age', undefined, '1h'],
      ['x-max-length-bytes', 5, 6],
      ['x-stream-max-segment-size-bytes', 5000, undefined],
      ['x-queue-type', 'stream', 'quorum'],
      ['x-queue-type', 'stream', undefined],
      ['x-queue-type', 'quorum', 'stream'],
      ['x-queue-type', undefined, 'stream'],
    ])('with %s %o and then %o fails with 406', async (name, first, second) => {
      const s = await (await scene()).declare({ [name]: first })
      expect(await s.codeOf(s.declare({ [name]: second }))).toBe(406)
      expect((await s.error).message).toContain(`inequivalent arg '${name}'`)
    })

    it('and then an exclusive queue of its name fails with 405', async () => {
      const s = await stream()
      expect(await s.codeOf(s.channel.assertQueue(s.name, { exclusive: true }))).toBe(405)
    })
  })

  describe('a stream refuses', () => {
    const consume = (s: Scene, options?: Options.Consume) => s.channel.consume(s.name, () => {}, options)

    it.each<[string, number, (s: Scene) => Promise<unknown>]>([
      ['basic.get', 540, (s) => s.channel.get(s.name)],
      ['a purge', 540, (s) => s.channel.purgeQueue(s.name)],
      ['a consumer without a prefetch', 406, (s) => consume(s)],
      ['auto-ack without a prefetch', 406, (s) => consume(s, { noAck: true })],
      ['auto-ack', 540, (s) => s.channel.prefetch(5).then(() => consume(s, { noAck: true }))],
      ['only a global prefetch', 406, (s) => s.channel.prefetch(5, true).then(() => consume(s))],
      [
        'a global prefetch',
        540,
        (s) =>
          s.channel
            .prefetch(5)
            .then(() => s.channel.prefetch(5, true))
            .then(() => consume(s)),
      ],
      ['a consumer with a priority', 406, (s) => s.read('first', 1, { 'x-priority': 1 })],
      ['the offset "0s"', 406, (s) => s.read('0s')],
      ['the offset "2"', 406, (s) => s.read('2')],
      ['a consumer tag that is in use', 530, async (s) => consume(s, { consumerTag: (await s.read()).tag })],
    ])('%s with %i', async (_, code, act) => {
      const s = await stream()
      expect(await s.codeOf(act(s))).toBe(code)
    })
  })

  describe('a consumer of a stream', () => {
    it.each<[unknown, number]>([
      ['first', 0],
      ['last', 2],
      ['next', 3],
      [undefined, 3],
      [1, 1],
      [3, 3],
      [4, 4],
      [-1, 0],
      ['1h', 0],
      [timestamp(1), 0],
      [timestamp(4e9), 3],
    ])('with the offset %o begins at %i, after three messages', async (offset, first) => {
      const s = await stream(3)
      const reading = await s.read(offset)
      await s.fill(3)
      expect(await reading.until(6 - first)).toEqual([0, 1, 2, 3, 4, 5].slice(first))
    })

    it('with a timestamp or an interval gets only the later messages', async () => {
      const s = await stream(1)
      // Timestamps are whole seconds.
      const seconds = Math.floor(Date.now() / 1000) + 1
      await eventually(() => Date.now() > 1000 * (seconds + 1) + 100)
      const byInterval = await s.read('1s')
      await s.fill(1)
      expect([await byInterval.until(1), await (await s.read(timestamp(seconds))).until(1)]).toEqual([[1], [1]])
    })

    it.each(['first', 'last'])('with the offset %s waits for the first message of an empty stream', async (offset) => {
      const s = await stream()
      const reading = await s.read(offset)
      await s.fill(1)
      expect(await reading.until(1)).toEqual([0])
    })

    it('gets the properties of a message, whatever its expiration, and its real offset', async () => {
      const properties = { expiration: '0', priority: 3, deliveryMode: 2, messageId: 'id', type: 'created' }
      const s = await (await stream()).fill(1, { ...properties, headers: { a: 1, 'x-stream-offset': 77 } })
      const reading = await s.read('first')
      await reading.until(1)
      expect(reading.messages[0]).toEqual({
        content: Buffer.from('message 0'),
        fields: { consumerTag: reading.tag, deliveryTag: 1, redelivered: false, exchange: '', routingKey: s.name },
        properties: { ...properties, headers: { a: 1, 'x-stream-offset': 0 } },
      })
    })

    it.each<[string, number, (channel: Channel, messages: ConsumeMessage[]) => unknown]>([
      ['an ack', 3, (channel, [first]) => channel.ack(first!)],
      ['an ack of both', 4, (channel, [, second]) => channel.ack(second!, true)],
      ['a requeue', 3, (channel, [first]) => channel.nack(first!, false, true)],
      ['a rejection', 3, (channel, [first]) => channel.reject(first!, false)],
      ['basic.recover', 4, (channel) => channel.recover()],
    ])('with a prefetch of 2 has, after %s, the first %i messages once', async (_, count, act) => {
      const s = await stream(6)
      const reading = await s.read('first', 2)
      await reading.until(2)
      await act(s.channel, reading.messages)
      await reading.until(count)
      await s.settle()
      expect(reading.offsets).toEqual([0, 1, 2, 3].slice(0, count))
    })

    it('gets nothing after its cancel, and can still acknowledge', async () => {
      const s = await stream(3)
      const reading = await s.read('first', 1)
      await reading.until(1)
      await s.channel.cancel(reading.tag)
      s.channel.ack(reading.messages[0]!)
      await s.settle()
      await s.channel.checkQueue(s.name)
      expect(reading.offsets).toEqual([0])
    })

    it('does not take messages from other consumers', async () => {
      const s = await stream(2)
      const first = await s.read('first')
      await first.until(2)
      s.channel.ackAll()
      expect(await (await s.read('first')).until(2)).toEqual([0, 1])
    })

    it.each([
      ['waits for messages', 100],
      ['has no credit', 1],
    ])('that %s is cancelled when the stream is deleted', async (_, prefetch) => {
      const s = await stream(3)
      const reading = await s.read('first', prefetch)
      await reading.until(Math.min(3, prefetch))
      await s.channel.deleteQueue(s.name)
      await eventually(() => reading.isCancelled)
      expect(await s.codeOf(s.channel.checkQueue(s.name))).toBe(404)
    })

    it.each<[Arguments, number[]]>([
      [{ 'x-stream-filter': 'a' }, [0, 3]],
      [{ 'x-stream-filter': ['a', 'b'] }, [0, 1, 3]],
      [{ 'x-stream-filter': 'a', 'x-stream-match-unfiltered': true }, [0, 2, 3]],
    ])('with %o gets the offsets %o', async (filter, offsets) => {
      const s = await stream()
      for (const value of ['a', 'b', '', 'a'])
        await s.fill(1, { headers: value ? { 'x-stream-filter-value': value } : {} })
      expect(await (await s.read('first', 100, filter)).until(offsets.length)).toEqual(offsets)
    })
  })

  describe('publishing to a stream', () => {
    it.each<[string, string, Arguments | undefined]>([
      ['direct', 'a.b', undefined],
      ['fanout', '', undefined],
      ['topic', 'a.*', undefined],
      ['amq.topic', 'a.*', undefined],
      ['amq.topic', 'a.*', { some: 'argument' }],
      ['headers', '', { colour: 'red' }],
      ['x-consistent-hash', '1', undefined],
    ])('works through a %s binding with the key %o and %o, until it is removed', async (type, key, given) => {
      const s = await stream()
      const { channel, name } = s
      const exchange = type === 'amq.topic' ? type : (await channel.assertExchange(name, type)).exchange
      const returned: string[] = []
      channel.on('return', ({ content }) => returned.push(String(content)))
      const publish = async (body: string) => {
        channel.publish(exchange, 'a.b', Buffer.from(body), { mandatory: true, headers: { colour: 'red' } })
        await channel.waitForConfirms()
      }
      await publish('before')
      await channel.bindQueue(name, exchange, key, given)
      await publish('bound')
      await channel.unbindQueue(name, exchange, key, given)
      await publish('after')
      await s.fill(1)
      const reading = await s.read('first')
      await reading.until(2)
      expect(reading.messages.map(({ content }) => String(content))).toEqual(['bound', 'message 0'])
      expect(reading.messages[0]!.fields).toMatchObject({ exchange, routingKey: 'a.b' })
      expect(returned).toEqual(['before', 'after'])
    })

    it('stores one copy if several paths lead there, beside the copy of a queue', async () => {
      const s = await stream()
      const { channel, name } = s
      await channel.assertExchange(name, 'fanout')
      await channel.assertQueue(`${name}.queue`)
      await channel.bindExchange('amq.topic', name, '')
      for (const exchange of [name, 'amq.topic']) await channel.bindQueue(name, exchange, name)
      await channel.bindQueue(`${name}.queue`, name, '')
      channel.publish(name, name, Buffer.from('fanned out'))
      channel.sendToQueue(`${name}.queue`, Buffer.from('copied'), { CC: [name, name] })
      await s.fill(1)
      const reading = await s.read('first')
      await reading.until(3)
      expect(reading.messages.map(({ content }) => String(content))).toEqual(['fanned out', 'copied', 'message 0'])
      expect(await channel.checkQueue(`${name}.queue`)).toMatchObject({ messageCount: 2 })
    })

    it('ends with the stream: its bindings do not lead to a later one, and an auto-delete exchange goes', async () => {
      const s = await stream(2)
      const { channel, name } = s
      await channel.assertExchange(name, 'fanout', { autoDelete: true })
      for (const exchange of [name, 'amq.direct']) await channel.bindQueue(name, exchange, name)
      channel.publish('amq.direct', name, Buffer.from('old'))
      await channel.waitForConfirms()
      await channel.deleteQueue(name)
      await s.declare()
      channel.publish('amq.direct', name, Buffer.from('unroutable'))
      await s.fill(1)
      const reading = await s.read('first')
      expect(await reading.until(1)).toEqual([0])
      expect(String(reading.messages[0]!.content)).toBe('message 0')
      expect(await s.codeOf(channel.checkExchange(name))).toBe(404)
    })
  })
}
