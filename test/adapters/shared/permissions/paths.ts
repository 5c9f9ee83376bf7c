/** The paths by which a client can read, drain or write a queue, a stream, or any other object. */
import type { ConfirmChannel } from 'amqplib'
import { vi } from 'vitest'
import { runLink } from '../../../../client/index.ts'
import type { Clients } from './scene.ts'

/** The body of the message that each object holds. */
export const SECRET = 'top-secret'
const HOUR_MS = 3_600_000

export interface Attempt {
  readonly user: Clients
  readonly root: Clients
  /** The name that the path uses. */
  readonly name: string
  /** A queue that the user may use. */
  readonly own: string
  /** Stores a further secret in the object, as the operator. */
  readonly fill: () => Promise<unknown>
  /** Call it once, between what the user sets up in advance and its use. It applies the denial, if there is one. */
  readonly deny: () => Promise<unknown>
}

/** A path returns what the user has read. */
export type Path = (attempt: Attempt) => Promise<unknown>
export type Paths = Readonly<Record<string, Path>>

/** Paths whose calls all come after the denial. */
export function denied(paths: Paths): Paths {
  const after = (path: Path) => (attempt: Attempt) => attempt.deny().then(() => path(attempt))
  return Object.fromEntries(Object.entries(paths).map(([name, path]) => [name, after(path)]))
}

async function onChannel<T>({ connection }: Clients, act: (channel: ConfirmChannel) => Promise<T>): Promise<T> {
  const channel = await connection.createConfirmChannel()
  const failed = new Promise<never>((_, reject) => channel.on('error', reject))
  const result = await Promise.race([failed, act(channel).catch(() => failed)])
  await channel.close()
  return result
}

export function amqpPublish(user: Clients, exchange: string, key: string, CC: string[] = []) {
  return onChannel(user, (channel) => {
    channel.publish(exchange, key, Buffer.from(SECRET), { CC })
    return channel.waitForConfirms()
  })
}

/** Returns the first message of a consumer, after the operator has run `meanwhile`. */
function amqpConsume(user: Clients, name: string, offset?: string, meanwhile = async (): Promise<unknown> => 0) {
  return onChannel(user, async (channel) => {
    await channel.prefetch(1)
    let done: (text?: string) => void
    const first = new Promise((resolve) => {
      done = resolve
    })
    await channel.consume(name, (message) => done(message?.content.toString()), {
      arguments: offset && { 'x-stream-offset': offset },
    })
    await meanwhile()
    return await first
  })
}

async function firstOf(messages: AsyncIterable<{ readonly body: unknown }>) {
  for await (const { body } of messages) return body
  return undefined
}

const bodies = (messages: readonly { readonly body: unknown }[]) => messages.map(({ body }) => `${body}`)
const url = (name: string) => ({ QueueUrl: `http://127.0.0.1/1/${name}` })
const arn = (name: string, service: string) => `arn:aws:${service}:eu-west-1:000000000000:${name}`
const inOwn = async ({ root, own }: Attempt) => bodies(await root.sdk.queue(own).peek())
const rejectOne = async ({ sdk }: Clients, name: string) => (await sdk.queue(name).receive({ max: 1 }))[0]!.reject()
export const topicArn = (name: string) => ({ TopicArn: arn(name, 'sns') })

/** Dead-letters a message of the user's queue to `deadLetter`, which the user sets before or after the denial. */
function deadLettering(to: (name: string) => unknown): Paths {
  const path =
    (isEarly: boolean): Path =>
    async ({ user, root, name, own, deny }) => {
      if (!isEarly) await deny()
      await user.sdk.queue(own).declare({ deadLetter: to(name) as string })
      if (isEarly) await deny()
      await user.sdk.queue(own).send(SECRET)
      await rejectOne(user, own)
      // The leader copies a dead letter into a stream in a later log entry.
      const letters = await root.sdk.queue('meshmq.dead-letters').deadLetterCounts()
      return letters.some(({ queue }) => queue === own) ? undefined : LATER
    }
  const text = JSON.stringify(to('NAME'))
  return { [`deadLetter ${text}`]: path(false), [`deadLetter ${text} from before`]: path(true) }
}

/** A path returns this if its write has been accepted, and is still to take effect. */
export const LATER = Symbol('later')

function scheduling(field: 'queue' | 'topic'): Paths {
  const path =
    (isEarly: boolean): Path =>
    async ({ user, name, own, deny }) => {
      if (!isEarly) await deny()
      await user.sdk.schedule(own, { everyMs: HOUR_MS }, { [field as 'queue']: name, body: SECRET })
      if (isEarly) await deny()
      await user.sdk.runSchedule(own)
      return LATER
    }
  return { schedule: path(false), 'schedule from before': path(true) }
}

/** Copies a stream with a link, until the copy has a message or the link has stopped for a permission. */
async function link({ user, root, own }: Attempt, stream: string, into: string) {
  const stop = new AbortController()
  const count = async () => (await root.sdk.stream(into).stats({ consistent: true })).messages
  const before = await count()
  const running = runLink({ name: own, from: user.sdk, stream, to: user.sdk, into, signal: stop.signal })
  const hasStopped = async () =>
    (await root.sdk.admin.links()).some(
      (each) => /lacks the right/.test(JSON.stringify(each)) && JSON.stringify(each).includes(own),
    )
  const ended = vi.waitUntil(async () => stop.signal.aborted || (await count()) > before || hasStopped(), {
    timeout: HOUR_MS,
    interval: 5,
  })
  try {
    await Promise.race([running, ended])
    return await firstOf(root.sdk.stream(into).read({ follow: false }))
  } finally {
    stop.abort()
    await Promise.allSettled([running, ended])
  }
}

export const queueReads: Paths = {
  ...denied({
    peek: async ({ user, name }) => bodies(await user.sdk.queue(name).peek()),
    list: async ({ user, name }) => bodies((await user.sdk.queue(name).list()).messages),
    receive: async ({ user, name }) => bodies(await user.sdk.queue(name).receive({ max: 1 })),
    consume: ({ user, name }) => firstOf(user.sdk.queue(name).consume()),
    move: (attempt) =>
      attempt.user.sdk
        .queue(attempt.name)
        .move({ to: attempt.own, unread: true })
        .then(() => inOwn(attempt)),
    'AMQP basic.get': ({ user, name }) =>
      onChannel(user, async (channel) => `${((await channel.get(name)) || undefined)?.content}`),
    'AMQP basic.consume': ({ user, name }) => amqpConsume(user, name),
    'SQS ReceiveMessage': ({ user, name }) => user.sqs.receiveMessage(url(name)),
  }),
  'a consumer from before': async ({ user, root, name, deny, fill }) => {
    await root.sdk.queue(name).purge()
    return await amqpConsume(user, name, undefined, () => deny().then(fill))
  },
  'its deadLetter from before': async (attempt) => {
    const { user, root, name, own, deny } = attempt
    await user.raw.command({ type: 'configureQueue', queue: name, settings: { deadLetter: own } })
    await deny()
    await rejectOne(root, name)
    return await inOwn(attempt)
  },
}

export const listReads = denied({
  'Redis LRANGE': ({ user, name }) => user.redis.lrange(name, 0, -1),
  'Redis LPOP': ({ user, name }) => user.redis.lpop(name),
  'Redis LMOVE': ({ user, name, own }) => user.redis.lmove(name, own, 'LEFT', 'RIGHT'),
  'Redis MULTI': ({ user, name }) => user.redis.multi().lpop(name).exec(),
})

export const queueDrains = denied({
  purge: ({ user, name }) => user.sdk.queue(name).purge(),
  delete: ({ user, name }) => user.sdk.queue(name).delete(),
  remove: async ({ user, name }) => user.sdk.queue(name).remove((await user.sdk.queue(name).peek())[0]!.id),
  // A protocol removes only what it has used, so the operator uses the queue through it first.
  'AMQP queue.purge': async ({ user, root, name }) => {
    await onChannel(root, (channel) => channel.assertQueue(name))
    await onChannel(user, (channel) => channel.purgeQueue(name))
  },
  'AMQP queue.delete': async ({ user, root, name }) => {
    await onChannel(root, (channel) => channel.assertQueue(name))
    await onChannel(user, (channel) => channel.deleteQueue(name))
  },
  'SQS PurgeQueue': async ({ user, root, name }) => {
    await root.sqs.createQueue({ QueueName: name })
    await user.sqs.purgeQueue(url(name))
  },
})

/** The paths that name a queue or a stream through AMQP's default exchange, or as a dead-letter target. */
export const namedWrites: Paths = {
  ...denied({
    'AMQP default exchange': ({ user, name }) => amqpPublish(user, '', name),
    'AMQP CC': ({ user, name, own }) => amqpPublish(user, '', own, [name]),
    'a binding from an exchange': async ({ user, name, own }) => {
      await onChannel(user, async (channel) => {
        await channel.assertExchange(own, 'fanout')
        await channel.bindQueue(name, own, '')
      })
      await amqpPublish(user, own, '')
    },
  }),
  ...deadLettering((name) => name),
  ...deadLettering((key) => ({ exchange: '', key })),
}

export const queueWrites: Paths = {
  ...denied({
    send: ({ user, name }) => user.sdk.queue(name).send(SECRET),
    transaction: ({ user, name }) => user.sdk.transaction((each) => each.send(name, SECRET)),
    "a flow's root": ({ user, name, own }) =>
      user.sdk.flow({ queue: name, body: 1, children: [{ queue: own, body: 2 }] }),
    "a flow's child": ({ user, name, own }) =>
      user.sdk.flow({ queue: own, body: 1, children: [{ queue: name, body: 2 }] }),
    'a binding to a topic': ({ user, name, own }) =>
      user.sdk
        .queue(name)
        .bind(own)
        .then(() => user.sdk.publish(own, 1)),
    move: ({ user, name, own }) =>
      user.sdk
        .queue(own)
        .send(1)
        .then(() => user.sdk.queue(own).move({ to: name })),
    redrive: async ({ user, name, own }) => {
      await user.sdk.queue(own).send(1)
      await rejectOne(user, own)
      await user.sdk.queue('meshmq.dead-letters').redrive({ origin: own, to: name })
    },
    'SQS SendMessage': ({ user, name }) => user.sqs.sendMessage({ ...url(name), MessageBody: SECRET }),
    'SNS Subscribe': async ({ user, name, own }) => {
      await user.sns.createTopic({ Name: own })
      await user.sns.subscribe({ ...topicArn(own), Protocol: 'sqs', Endpoint: arn(name, 'sqs') })
      await user.sns.publish({ ...topicArn(own), Message: SECRET })
    },
    'Redis RPUSH': ({ user, name }) => user.redis.rpush(name, SECRET),
    'Redis LMOVE': ({ user, name, own }) =>
      user.redis.rpush(own, 1).then(() => user.redis.lmove(own, name, 'LEFT', 'RIGHT')),
  }),
  ...scheduling('queue'),
}

/** Reads a further secret from the user's queue, after `bind` has bound that. */
const bound =
  (bind: Path): Path =>
  (attempt) =>
    bind(attempt)
      .then(attempt.fill)
      .then(() => inOwn(attempt))

export const streamReads: Paths = {
  ...denied({
    read: ({ user, name }) => firstOf(user.sdk.stream(name).read({ follow: false })),
    'a new group': async ({ user, name }) => {
      const group = user.sdk.stream(name).group('new')
      await group.declare()
      return await firstOf(group.consume())
    },
    'a binding to its topic': bound(({ user, name, own }) => user.sdk.queue(own).bind(name)),
    'a binding to all topics': bound(({ user, own }) => user.sdk.queue(own).bind('*')),
    'a binding from amq.topic': bound(({ user, name, own }) =>
      onChannel(user, (channel) => channel.bindQueue(own, 'amq.topic', name)),
    ),
    'an exchange that is bound from amq.topic': bound(({ user, name, own }) =>
      onChannel(user, async (channel) => {
        await channel.assertExchange(own, 'fanout')
        await channel.bindQueue(own, own, '')
        await channel.bindExchange(own, 'amq.topic', name)
      }),
    ),
    'a stream that is bound to its topic': async ({ user, name, own, fill }) => {
      const copy = user.sdk.stream(`${own}-copy`)
      await copy.declare({ retention: 'forever', bind: [name] })
      await fill()
      return await firstOf(copy.read({ follow: false }))
    },
    link: async (attempt) => {
      await attempt.user.sdk.stream(`${attempt.own}-copy`).declare({ retention: 'forever' })
      return await link(attempt, attempt.name, `${attempt.own}-copy`)
    },
    'AMQP basic.consume': ({ user, name }) => amqpConsume(user, name, 'first'),
    'Kafka Fetch': async ({ user, name }) =>
      (await user.kafka.fetch(name, 0, { maxWaitMs: 0 })).records.map(({ value }) => `${value}`),
    'Redis XRANGE': ({ user, name }) => user.redis.xrange(name, '-', '+'),
    'Redis XREAD': ({ user, name }) => user.redis.xread('STREAMS', name, 0),
    'Redis XINFO': ({ user, name }) => user.redis.xinfo('STREAM', name),
    'Redis XREADGROUP': async ({ user, root, name }) => {
      await root.redis.xgroup('CREATE', name, 'g', 0)
      return await user.redis.xreadgroup('GROUP', 'g', 'c', 'STREAMS', name, '>')
    },
  }),
  'a subscription from before': async ({ user, name, deny, fill }) => {
    let received: (body: unknown) => void
    const first = new Promise((resolve) => {
      received = resolve
    })
    const subscription = await user.sdk.subscribe(name, ({ body }) => received(body))
    const ended = subscription.closed.catch(() => {})
    await deny().then(fill)
    return await Promise.race([first, ended]).finally(() => subscription.close())
  },
  'an AMQP consumer from before': ({ user, name, deny, fill }) =>
    amqpConsume(user, name, 'next', () => deny().then(fill)),
  'a reader from before': async ({ user, name, deny, fill }) => {
    let count = 0
    for await (const { body } of user.sdk.stream(name).read()) {
      if (++count === 2) return body
      await deny().then(fill)
    }
  },
  'a blocked Redis XREAD from before': async ({ user, root, name, deny, fill }) => {
    const redis = user.newRedis()
    const [[last]] = (await root.redis.xrevrange(name, '+', '-')) as [[string, string[]]]
    await redis.ping()
    const reading = redis.xread('BLOCK', HOUR_MS, 'STREAMS', name, last)
    return await Promise.all([reading, deny().then(fill)]).finally(() => redis.disconnect())
  },
}

/** The two ways in which a stream can get its first record. Redis creates it in the same command. */
const creations: Paths = {
  'a declaration': async ({ root, name }) => {
    await root.sdk.stream(name).declare({ retention: 'forever', bind: [name] })
    await root.sdk.stream(name).append(name, SECRET)
  },
  XADD: ({ root, name }) => root.redis.xadd(name, '*', 'body', SECRET),
}

/** What the user sets up after the denial, but before the stream exists. */
export const lateStreamReads = denied(
  Object.fromEntries(
    Object.entries(creations).flatMap(([how, create]): [string, Path][] => [
      [
        `a subscription to all topics, before ${how}`,
        async (attempt) => {
          let received: (body: unknown) => void
          const first = new Promise((resolve) => {
            received = resolve
          })
          const subscription = await attempt.user.sdk.subscribe('*', ({ body }) => received(body))
          const ended = subscription.closed.catch(() => {})
          await create(attempt)
          return await Promise.race([first, ended]).finally(() => subscription.close())
        },
      ],
      [
        `an exclusive queue that is bound from amq.topic, before ${how}`,
        (attempt) =>
          onChannel(attempt.user, async (channel) => {
            const { queue } = await channel.assertQueue(`${attempt.own}-exclusive`, { exclusive: true })
            await channel.bindQueue(queue, 'amq.topic', attempt.name)
            await create(attempt)
            const message = await channel.get(queue)
            await channel.deleteQueue(queue)
            return message && `${message.content}${JSON.stringify(message.properties)}`
          }),
      ],
    ]),
  ),
)

export const streamDrains = denied({
  delete: ({ user, name }) => user.sdk.stream(name).delete(),
  'AMQP queue.delete': async ({ user, root, name }) => {
    await onChannel(root, (channel) => channel.assertQueue(name, { arguments: { 'x-queue-type': 'stream' } }))
    await onChannel(user, (channel) => channel.deleteQueue(name))
  },
  'Kafka DeleteRecords': async ({ user, root, name }) => {
    const configs = [{ name: 'segment.ms', value: '1000' }]
    await root.kafka.call('AlterConfigs', { resources: [{ resourceType: 2, resourceName: name, configs }] })
    return user.kafka.call('DeleteRecords', { topics: [{ name, partitions: [{ partitionIndex: 0, offset: 1 }] }] })
  },
  'Redis XTRIM': ({ user, root, name }) =>
    root.redis.xgroup('CREATE', name, 'used', '$').then(() => user.redis.xtrim(name, 'MAXLEN', 0)),
})

/** Makes `own` an exchange that passes its messages on to `amq.topic`. */
const passOn = (user: Clients, own: string) =>
  onChannel(user, (channel) => channel.assertExchange(own, 'fanout', { alternateExchange: 'amq.topic' }))

export const streamWrites: Paths = {
  ...denied({
    append: ({ user, name }) => user.sdk.stream(name).append(name, SECRET),
    'append under another topic': ({ user, name, own }) => user.sdk.stream(name).append(own, SECRET),
    'append to another stream under its topic': async ({ user, name, own }) => {
      await user.sdk.stream(`${own}-copy`).declare({ retention: 'forever' })
      await user.sdk.stream(`${own}-copy`).append(name, SECRET)
    },
    publish: ({ user, name }) => user.sdk.publish(name, SECRET),
    transaction: ({ user, name }) => user.sdk.transaction((each) => each.publish(name, SECRET)),
    'a binding to a topic': ({ user, name, own }) =>
      user.sdk
        .stream(name)
        .bind(own)
        .then(() => user.sdk.publish(own, 1)),
    link: async (attempt) => {
      const source = attempt.user.sdk.stream(`${attempt.own}-copy`)
      await source.declare({ retention: 'forever' })
      await source.append(attempt.own, SECRET)
      return await link(attempt, source.name, attempt.name)
    },
    HTTP: ({ user, name }) => user.http(`/publish/${name}`, { method: 'POST', body: '1' }).then((each) => each.text()),
    'AMQP amq.topic': ({ user, name }) => amqpPublish(user, 'amq.topic', name),
    'AMQP CC on amq.topic': ({ user, name, own }) => amqpPublish(user, 'amq.topic', own, [name]),
    'an exchange that leads to amq.topic': ({ user, name, own }) =>
      passOn(user, own).then(() => amqpPublish(user, own, name)),
    'dead letters through an exchange that leads to amq.topic': async ({ user, root, name, own }) => {
      await passOn(user, own)
      await user.sdk.queue(own).declare({ deadLetter: { exchange: own, key: name } })
      await user.sdk.queue(own).send(SECRET)
      await rejectOne(user, own)
      const letters = await root.sdk.queue('meshmq.dead-letters').deadLetterCounts()
      return letters.some(({ queue }) => queue === own) ? undefined : LATER
    },
    'Kafka Produce': ({ user, name }) => user.kafka.produce(name, [SECRET]),
    'Redis XADD': ({ user, name }) => user.redis.xadd(name, '*', 'f', SECRET),
  }),
  ...deadLettering((topic) => ({ topic })),
  ...scheduling('topic'),
}

export const exchangeReads = denied({
  'a binding': bound(({ user, name, own }) => onChannel(user, (channel) => channel.bindQueue(own, name, ''))),
  'a binding of an exchange': bound(({ user, name, own }) =>
    onChannel(user, async (channel) => {
      await channel.assertExchange(own, 'fanout')
      await channel.bindQueue(own, own, '')
      await channel.bindExchange(own, name, '')
    }),
  ),
})

export const exchangeWrites: Paths = {
  ...denied({
    'AMQP basic.publish': ({ user, name }) => amqpPublish(user, name, ''),
    'an alternate exchange': ({ user, name, own }) =>
      onChannel(user, (channel) => channel.assertExchange(own, 'fanout', { alternateExchange: name })).then(() =>
        amqpPublish(user, own, ''),
      ),
    'a binding from an exchange': ({ user, name, own }) =>
      onChannel(user, (channel) =>
        channel.assertExchange(own, 'fanout').then(() => channel.bindExchange(name, own, '')),
      ).then(() => amqpPublish(user, own, '')),
  }),
  ...deadLettering((exchange) => ({ exchange, key: 'k' })),
}
