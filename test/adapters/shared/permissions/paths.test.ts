/**
 * A denial holds for its object, by whatever path a client reaches it. Each path is taken without the denial, where it
 * must reach the object, and with it. The user has every permission for all names otherwise.
 */
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import type { FinePermission } from '../../../../wire/model/permissions/types.ts'
import * as paths from './paths.ts'
import { type Attempt, amqpPublish, denied, LATER, type Path, type Paths, SECRET } from './paths.ts'
import { type Clients, startScene } from './scene.ts'

const ALL = ['#']
const DEAD_LETTERS = 'meshmq.dead-letters'

type Step = (root: Clients, name: string) => Promise<unknown>

interface Kind extends Partial<Record<FinePermission, Paths>> {
  readonly create?: Step | undefined
  /** Stores the secret. */
  readonly fill: Step
  /** Changes when the object is written or drained. */
  readonly contents?: Step
  /** The patterns that each deny the object. Default: its name. */
  readonly denials?: (name: string) => string[]
  /** The name that the paths use, if it is not the denied one. */
  readonly through?: (name: string) => string
}

const queue = {
  create: ({ sdk }, name) => sdk.queue(name).declare(),
  fill: ({ sdk }, name) => sdk.queue(name).send(SECRET),
  contents: async ({ sdk }, name) => {
    const { ready, blocked } = await sdk.queue(name).stats({ consistent: true })
    return [ready, blocked]
  },
} satisfies Kind

const stream = {
  create: ({ sdk }, name) => sdk.stream(name).declare({ retention: 'forever', bind: [name] }),
  fill: ({ sdk }, name) => sdk.stream(name).append(name, SECRET),
  contents: async ({ sdk }, name) => (await sdk.stream(name).stats({ consistent: true })).messages,
  denials: (name) => [name, `#stream:${name}`],
} satisfies Kind

const storePaths = (storeOf: (name: string) => string) => ({
  read: denied({ 'store.get': async ({ user, name }) => (await user.sdk.store(storeOf(name)).get(name))?.value }),
  write: denied({
    'store.set': ({ user, name }) => user.sdk.store(storeOf(name)).set(name, 'other'),
    'store.delete': ({ user, name }) => user.sdk.store(storeOf(name)).delete(name),
    transaction: ({ user, name }) => user.sdk.transaction((each) => each.set(storeOf(name), name, 'other')),
  }),
})
const [ownStore, redisStore] = [storePaths((name) => name), storePaths(() => 'meshmq.keys')]

/** Takes a path to the default dead-letter queue, which holds only the dead letter of this attempt. */
const inDeadLetters = (all: Paths) =>
  Object.fromEntries(Object.entries(all).filter(([name]) => !name.includes('from before')))

const kinds: Readonly<Record<string, Kind>> = {
  queue: {
    ...queue,
    read: { ...paths.queueReads, ...paths.listReads },
    write: { ...paths.queueWrites, ...paths.namedWrites },
    configure: {
      ...paths.queueDrains,
      ...denied({
        'Redis DEL': async ({ user, root, name }) => {
          await root.redis.multi().rpush(name, 'used').rpop(name).exec()
          await user.redis.del(name)
        },
      }),
    },
  },
  stream: {
    ...stream,
    read: paths.streamReads,
    write: { ...paths.streamWrites, ...paths.namedWrites },
    configure: paths.streamDrains,
  },
  "stream, through another user's group": {
    ...stream,
    create: (root, name) => stream.create(root, name).then(() => root.sdk.stream(name).group('g').declare()),
    contents: async ({ sdk }, name) => (await sdk.queue(`${name}.g`).stats({ consistent: true })).group!.lag,
    through: (name) => `${name}.g`,
    read: paths.queueReads,
    configure: paths.queueDrains,
  },
  'stream that is created later': { ...stream, create: undefined, fill: async () => {}, read: paths.lateStreamReads },
  store: {
    create: ({ sdk }, name) => sdk.store(name).declare({ maxKeys: 10, maxBytes: 1024 }),
    fill: ({ sdk }, name) => sdk.store(name).set(name, SECRET),
    contents: async ({ sdk }, name) => (await sdk.store(name).get(name))?.value,
    denials: stream.denials,
    read: { ...ownStore.read, read: paths.streamReads.read!, 'Kafka Fetch': paths.streamReads['Kafka Fetch']! },
    write: ownStore.write,
    configure: denied({ drop: ({ user, name }) => user.sdk.store(name).drop() }),
  },
  'Redis value': {
    fill: ({ redis }, name) => redis.set(name, SECRET),
    contents: ({ redis }, name) => redis.get(name),
    read: {
      ...redisStore.read,
      ...denied({
        GET: ({ user, name }) => user.redis.get(name),
        'a read of its store': async ({ user, name }) => {
          for await (const { key, body } of user.sdk.stream('meshmq.keys').read({ follow: false }))
            if (key === name) return body
        },
      }),
    },
    write: { ...redisStore.write, ...denied({ SET: ({ user, name }) => user.redis.set(name, 1) }) },
  },
  exchange: {
    create: async ({ raw, sdk }, exchange) => {
      await raw.command({ type: 'declareExchange', exchange, kind: 'fanout' })
      await sdk.queue(`${exchange}-bound`).declare()
      await raw.command({ type: 'bindExchange', exchange, queue: `${exchange}-bound`, key: '' })
    },
    fill: (root, name) => amqpPublish(root, name, ''),
    contents: (root, name) => queue.contents(root, `${name}-bound`),
    read: paths.exchangeReads,
    write: paths.exchangeWrites,
  },
  'dead letters of a queue': {
    create: (root, name) =>
      root.sdk
        .queue(DEAD_LETTERS)
        .purge()
        .then(() => queue.create(root, name)),
    fill: async (root, name) => {
      await queue.fill(root, name)
      await (await root.sdk.queue(name).receive({ max: 1 }))[0]!.reject()
    },
    contents: (root) => queue.contents(root, DEAD_LETTERS),
    through: () => DEAD_LETTERS,
    read: {
      ...inDeadLetters({ ...paths.queueReads, ...paths.listReads }),
      ...denied({
        redrive: async ({ user, root, name, own }) => {
          await user.sdk.queue(name).redrive({ to: own })
          return (await root.sdk.queue(own).peek()).map(({ body }) => body)
        },
      }),
    },
    configure: { purge: paths.queueDrains.purge!, remove: paths.queueDrains.remove! },
  },
  "results of a queue's jobs": {
    create: ({ sdk }, name) => sdk.queue(name).declare({ results: { ttlMs: 3_600_000 } }),
    fill: async () => {},
    read: {
      ...denied({
        jobs: async ({ user, root, name }) => {
          await queue.fill(root, name)
          await complete(root, name)
          return (await user.sdk.queue(name).jobs()).map(({ result }) => result)
        },
      }),
      flow: (attempt) => attempt.deny().then(() => childResults({ ...attempt, deny: async () => {} })),
      'a flow from before': childResults,
    },
  },
}

async function complete({ sdk }: Clients, name: string): Promise<void> {
  await (await sdk.queue(name).receive({ max: 1 }))[0]!.ack({ result: SECRET } as never)
}

async function childResults({ user, root, name, own, deny }: Attempt): Promise<unknown> {
  await user.sdk.flow({ queue: own, body: 1, children: [{ queue: name, body: 2 }] })
  await deny()
  await complete(root, name)
  const [parent] = await user.sdk.queue(own).receive({ max: 1 })
  return await (parent as unknown as { childResults(): Promise<unknown> }).childResults()
}

let scene: Awaited<ReturnType<typeof startScene>>
let runs = 0
beforeAll(async () => {
  scene = await startScene()
  const rights = { read: ALL, write: ALL, configure: ALL, admin: false }
  await scene.root.sdk.admin.setUser('ann', { rights })
})
afterAll(() => scene.close())

/** Takes the path on a new object. Returns 'reached', or else the error or the answer. */
async function attempt(kind: Kind, permission: FinePermission, path: Path, denial?: number): Promise<string> {
  const { root, user } = scene
  const name = `n${++runs}x`
  const own = `${name}-own`
  const setDenied = (patterns: string[]) =>
    root.raw.command({
      type: 'setUser',
      user: 'ann',
      denied: { read: [], write: [], configure: [], [permission]: patterns },
    })
  const fill = () => kind.fill(root, name)
  await Promise.all([setDenied([]), queue.create(root, own), kind.create?.(root, name)])
  await fill()
  const contents = async () => JSON.stringify(await kind.contents!(root, name).catch(() => 'deleted'))
  const before = permission === 'read' ? '' : await contents()
  const deny = async () => denial === undefined || setDenied([kind.denials?.(name)[denial] ?? name])
  const answer = await path({ user, root, name: kind.through?.(name) ?? name, own, fill, deny }).catch(String)
  if (answer === LATER) await expect.poll(contents, { timeout: 60_000, interval: 5 }).not.toBe(before)
  const text = `${JSON.stringify(answer)}`
  const isReached = permission === 'read' ? text.includes(SECRET) : (await contents()) !== before
  // Its bindings would get the messages of later attempts.
  await root.sdk
    .queue(own)
    .delete()
    .catch(() => {})
  return isReached ? 'reached' : text
}

describe.each(Object.entries(kinds))('%s', (_, kind) => {
  const rows = (['read', 'write', 'configure'] as const).flatMap((permission) =>
    Object.entries(kind[permission] ?? {}).map(([name, path]) => ({ permission, name, path })),
  )
  it.each(rows)('a denial of $permission holds for $name', async ({ permission, path }) => {
    expect(await attempt(kind, permission, path), 'without a denial').toBe('reached')
    for (const [i, pattern] of (kind.denials?.('NAME') ?? ['NAME']).entries())
      expect(await attempt(kind, permission, path, i), `with ${pattern} denied`).not.toBe('reached')
  })
})
