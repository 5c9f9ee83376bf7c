// @needs simulation
/** The plan of an import against what the cluster then does, for random definitions of every kind. */
import { createHash } from 'node:crypto'
import { expect, it } from 'vitest'
import { z } from 'zod'
import { definitionsSchema } from '../../client/admin/definitions/schema.ts'
import { type Client, type DefinitionChange, type Definitions, MeshError } from '../../client/index.ts'
import { TestMesh } from '../../node/testing/index.ts'
import { headersText } from '../../wire/message/header-text.ts'
import { covers } from '../../wire/model/permissions/patterns.ts'
import { fc, runs } from '../support/property.ts'

const schema = z.fromJSONSchema(JSON.parse(definitionsSchema()))
const digest = (text: string) => createHash('sha256').update(text).digest('hex')
const hash = (letter: string) => `$scrypt$ln=14,r=8,p=5$${letter.repeat(22)}$${letter.repeat(43)}`
const TOKEN = 'the token of the importer'
const everything = { admin: true, manage: true, queues: ['#'], configure: ['#'], publish: ['#'], subscribe: ['#'] }

type Drawn = fc.Arbitrary<unknown>

const one = fc.constantFrom
const some = (...values: unknown[]) => fc.shuffledSubarray(values)
const partial = (fields: Record<string, Drawn>) => fc.record(fields, { requiredKeys: [], noNullPrototype: true })
/** A field that an import cannot change. It is nearly always the same, so that most imports are possible. */
const rarely = (usual: unknown, other: Drawn) =>
  fc.oneof({ weight: 60, arbitrary: fc.constant(usual) }, { weight: 1, arbitrary: other })
const merged = (...parts: Drawn[]) => fc.tuple(...parts).map((all) => Object.assign({}, ...all))
/** Some of the items, in any order. The first `kept` ones are nearly always there, since others refer to them. */
const section = (kept: number, ...items: Drawn[]) =>
  fc
    .tuple(...items.map((item, i) => fc.option(item, { freq: i < kept ? 30 : 3 })))
    .map((all) => all.filter((item) => item !== null))
    .chain((all) => fc.shuffledSubarray(all, { minLength: all.length }))

const patterns = some('x.#', 'y.*', 'z')
const sources = some(
  { exchange: 'a.direct', key: 'k' },
  { exchange: 'a.auto', key: '' },
  { exchange: 'amq.topic', key: 'z' },
  { exchange: 'amq.headers', key: '', arguments: headersText({ h: 1 }) },
  { exchange: 'amq.fanout', key: '', arguments: headersText({}) },
)
const limited = one({}, {}, { maxLength: 5, overflow: 'reject' }, { maxBytes: 99, overflow: 'drop-oldest' })
const settings = merged(
  limited,
  partial({
    ttlMs: one(60_000, 70_000, null),
    retry: one({ factor: 3, maxMs: 9 }, { maxMs: 9, factor: 3 }, {}),
    deadLetter: one('a.dead', { topic: 'dead' }, { drop: true }, null),
    singleActive: fc.boolean(),
    perKey: one({ concurrency: 2 }, { rate: { perMs: 5, count: 1 } }),
    results: one({ ttlMs: 1000 }),
  }),
)
const bound = partial({ bindings: patterns, boundTo: sources })
const queue = (name: string, fixed = {}) =>
  merged(
    one({ queue: name }),
    bound,
    rarely({}, one({ durable: false }, { durable: true })),
    fc.record({ settings: merged(settings, rarely(fixed, one({ maxPriority: 3 }))) }),
  )
const stream = (name: string, fixed: object) =>
  merged(
    one({ stream: name }),
    bound,
    partial({ segmentBytes: one(65_536, 128 * 1024 * 1024) }),
    rarely(
      fixed,
      one(
        { retention: 'forever', partitions: 3 },
        { retention: { count: 1 } },
        { retention: { ageMs: 9e6, count: 20 }, partitions: 2 },
        { retention: 'latest', maxKeys: 200_000 },
      ),
    ),
  )
const exchange = (name: string, fixed: object) =>
  merged(
    one({ exchange: name }),
    rarely(fixed, one({ kind: 'fanout' })),
    partial({ boundTo: some({ exchange: 'amq.direct', key: 'e' }, { exchange: 'amq.topic', key: 'z' }) }),
  )
const subscription = (queue: string) =>
  partial({ arguments: one(headersText({ raw: true }), headersText({ raw: false })) }).map((rest) => ({
    queue,
    key: '0123456789abcdef',
    ...rest,
  }))
const user = (name: string) =>
  merged(
    one({ user: name }),
    partial({
      password: one('', hash('A'), hash('B')),
      tokens: partial({ 'ci.main': one(digest(`${name}1`), digest(`${name}2`), null) }),
      accessKeys: partial({ [digest(name).slice(0, 20).toUpperCase()]: one(true, null) }),
      trust: some('corp:sub=ann', 'k8s:sub=shop&ns=a'),
      rights: partial({
        publish: patterns,
        read: some('a-*', '#stream:s'),
        admin: fc.boolean(),
        observe: fc.boolean(),
      }),
      denied: partial({ publish: patterns }),
      quotas: partial({
        queues: one(0, 5, null),
        messagesPerSecond: one(1, 20, null),
        connectionsPerIdentity: one(3, null),
      }),
      metadata: partial({ 'a.tag': one('x', 'y') }),
    }),
  )
const policy = (name: object) =>
  merged(
    one(name),
    fc.record({
      pattern: one('^a', 'q$'),
      definition: one({ 'max-length': 5, expires: 9e8 }, { expires: 9e8, 'max-length': 5 }, {}),
    }),
    partial({ priority: one(0, 1), applyTo: one('all', 'queues') }),
  )
const schedule = (name: string) =>
  merged(
    one({ schedule: name }),
    one({ cron: '0 3 1 1 *' }, { cron: '0 3 1 1 *', timeZone: 'UTC' }, { everyMs: 9e8 }),
    one({ topic: 'z' }, { queue: 'a.dead' }),
    fc.record({ message: one('AAE=', 'AAI=') }),
    partial({ missed: one('last', 'all'), priority: one(1), owner: rarely('', one('a.ann', 'b-bob')) }),
    partial({ paused: one(true, false) }),
  )

const definitions = merged(
  fc.record({
    virtualHosts: one(['v']),
    queues: section(
      1,
      merged(one({ queue: 'a.dead' }), bound),
      queue('a.q'),
      queue('b-q'),
      queue('v.q', { amqp: { durable: true }, maxPriority: 0 }),
      merged(
        one({ queue: 'a.s.g' }),
        partial({ settings }),
        fc.record({ group: merged(one({ stream: 'a.s' }), partial({ match: patterns })) }),
      ),
    ),
    streams: section(
      1,
      stream('a.s', { retention: { ageMs: 9e6, count: 10 }, partitions: 2 }),
      stream('a.store', { retention: 'latest', maxKeys: 500 }),
      stream('b-keys', { retention: 'forever', keys: true }),
      stream('b-topic', { retention: 'forever', compacted: true, config: '{}' }),
    ),
    exchanges: section(
      2,
      exchange('a.direct', { kind: 'direct' }),
      exchange('a.auto', { kind: 'fanout', autoDelete: true }),
      exchange('b-hash', { kind: 'consistent-hash', hashHeader: 'h', delayed: true, alternate: 'amq.fanout' }),
      exchange('v.amq.direct', { kind: 'direct' }),
      fc.record({
        exchange: one('a.sns'),
        kind: one('direct'),
        protocol: one({ name: 'sns', values: {} }, { name: 'sns', values: { a: 1 } }),
        suspended: section(0, subscription('a.absent'), subscription('b-q')),
      }),
    ),
  }),
  partial({
    virtualHostMetadata: section(
      0,
      ...['/', 'v', 'w'].map((name) =>
        merged(one({ name }), partial({ description: one('', 'd'), tags: some('s', 't') })),
      ),
    ),
    settings: section(
      0,
      ...['a.*', '*.q', 'a.#', 'b-q'].map((queues) =>
        fc.record({ queues: one(queues), settings: partial({ ttlMs: one(9e6, null), maxAttempts: one(2, 3) }) }),
      ),
    ),
    policies: section(
      0,
      policy({ policy: 'a.p' }),
      policy({ policy: 'a.p', operator: true }),
      policy({ policy: 'p', virtualHost: 'v' }),
    ),
    users: section(0, user('a.ann'), user('b-bob'), user('other')),
    schedules: section(0, schedule('a.nightly'), schedule('weekly')),
    limits: partial({ queues: one(500, 600, null) }),
    residentPrefixes: some('p:', 'q:'),
    protected: some('kept.#', 'safe-*'),
  }),
)

const prunes = one([], [], ['#'], ['#'], ['a.#'], ['b-*', 'v.#'])

/** The names of an export's objects, each with its content. */
function objectsOf(exported: Definitions): Map<string, string> {
  const { queues = [], streams = [], exchanges = [], settings = [], users = [], schedules = [] } = exported
  const named = <T>(kind: string, items: readonly T[], field: keyof T) =>
    items.map((item) => [`${kind} ${item[field]}`, JSON.stringify(item)] as const)
  return new Map([
    ...named('queue', queues, 'queue'),
    ...named('stream', streams, 'stream'),
    ...named(
      'exchange',
      exchanges.filter(({ exchange, autoDelete }) => !autoDelete && !exchange.includes('amq.')),
      'exchange',
    ),
    ...named('override', settings, 'queues'),
    ...named('user', users, 'user'),
    ...named('schedule', schedules, 'schedule'),
  ])
}

/** Imports the file, and checks the plan. Returns its changes, or undefined if the import is refused. */
async function checkImport({ admin }: Client, file: Definitions, prune: readonly string[]) {
  const before = await admin.exportDefinitions()
  const diff = await admin.diffDefinitions(file, { prune }).catch((error) => {
    if (!(error instanceof MeshError) || !error.message.startsWith('nothing was imported')) throw error
  })
  if (diff === undefined) {
    if (prune.length > 0) await expect(admin.importDefinitions(file, { prune })).rejects.toThrow('nothing was imported')
    expect(await admin.exportDefinitions()).toEqual(before)
    return undefined
  }
  await admin.importDefinitions(file, { prune })
  expect((await admin.diffDefinitions(file, { prune })).changes).toEqual([])

  const after = await admin.exportDefinitions()
  const [old, now] = [objectsOf(before), objectsOf(after)]
  const planned = (action: string) =>
    diff.changes.filter((each) => each.action === action).map(({ kind, name }) => `${kind} ${name}`)
  const isCompared = (key: string) => /^(queue|stream|exchange|override|user|schedule) (?!binding|a\.auto)/.test(key)
  const missingIn = (other: Map<string, string>, from: Map<string, string>) =>
    [...from.keys()].filter((key) => !other.has(key) && isCompared(key)).sort()
  expect(planned('remove').filter(isCompared).sort()).toEqual(missingIn(now, old))
  expect(planned('create').filter(isCompared).sort()).toEqual(missingIn(old, now))
  for (const key of planned('remove').filter((each) => /^(queue|stream|user) /.test(each))) {
    expect(prune.some((pattern) => covers(pattern, key.split(' ')[1]!))).toBe(true)
  }
  for (const { action, kind, name, fields } of diff.changes) {
    if (action === 'remove' || !['queue', 'override'].includes(kind)) continue
    const { settings } = JSON.parse(now.get(`${kind} ${name}`)!)
    for (const each of fields.filter(({ field }) => field.startsWith('settings.')))
      expect(settings[each.field.slice(9)] ?? null).toEqual(each.new)
  }
  expect(after.protected ?? []).toEqual([...new Set([...(before.protected ?? []), ...(file.protected ?? [])])].sort())
  for (const credentials of [true, false]) {
    const fresh = await admin.exportDefinitions({ credentials })
    schema.parse(JSON.parse(JSON.stringify(fresh)))
    expect((await admin.diffDefinitions(fresh, { prune: ['#'] })).changes).toEqual([])
  }
  return diff.changes
}

it('The diff is empty after an import and for a fresh export, and names what the import creates and removes', async () => {
  const changes: DefinitionChange[] = []
  let [tried, refused] = [0, 0]
  const property = fc.property(
    fc.array(fc.tuple(definitions, prunes), { minLength: 4, maxLength: 4 }),
    async (steps) => {
      const mesh = await TestMesh.start()
      try {
        await (await mesh.connect({ logger: false })).admin.setUser('root', {
          tokens: { main: TOKEN },
          rights: everything,
        })
        const client = await mesh.connect({ logger: false, token: TOKEN })
        for (const [drawn, prune] of steps) {
          const file = JSON.parse(JSON.stringify(drawn))
          // Pruning would leave the importer only its login and the permission `admin`.
          file.users = [...(file.users ?? []), { user: 'root', rights: everything }]
          schema.parse(file)
          const made = await checkImport(client, file, prune)
          tried++
          if (made === undefined) refused++
          changes.push(...(made ?? []))
        }
      } finally {
        await mesh.close()
      }
    },
  )
  await fc.assert(property, { numRuns: runs(400), endOnFailure: true })
  expect(refused / tried).toBeLessThan(0.5)
  const seen = new Set(changes.map(({ action, kind }) => `${action} ${kind}`))
  const objects = ['queue', 'stream', 'exchange', 'override', 'policy', 'operator policy', 'schedule', 'user']
  const expected = [
    ...objects.flatMap((kind) => ['create', 'change', 'remove'].map((action) => `${action} ${kind}`)),
    ...['binding', 'exchange binding', 'trust rule'].flatMap((kind) => [`create ${kind}`, `remove ${kind}`]),
    ...['create virtual host', 'change virtual host', 'change limit', 'create protection'],
  ]
  expect(expected.filter((each) => !seen.has(each))).toEqual([])
})
