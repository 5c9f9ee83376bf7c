/** The diff, pruning and validation of definitions, through the SDK. */
import { readFileSync } from 'node:fs'
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest'
import { definitionsSchema } from '../../client/admin/definitions/schema.ts'
import { Client } from '../../client/client.ts'
import type { Definitions, DefinitionsDiff, Policy } from '../../client/index.ts'
import { TestMesh } from '../../node/testing/index.ts'
import type { ControlCommand } from '../../wire/frames/control.ts'

const rights = { admin: true, manage: true, queues: ['#'], configure: ['#'], publish: ['#'], subscribe: ['#'] }
const prune = ['shop.#']
let mesh: TestMesh
let client: Client
let admin: Client['admin']

beforeEach(async () => {
  mesh = await TestMesh.start()
  const token = 'the token of the deployer'
  await (await mesh.connect({ logger: false })).admin.setUser('deployer', { tokens: { main: token }, rights })
  client = await mesh.connect({ logger: false, token })
  admin = client.admin
})

afterEach(() => mesh.close())

const command = (sent: ControlCommand) => Client.sessionOf(client).publisher.command(sent, 10_000)
const summaryOf = ({ changes }: DefinitionsDiff) => changes.map(({ action, kind, name }) => `${action} ${kind} ${name}`)

async function expectRefusal(file: Definitions, text: string, patterns = prune) {
  const before = await admin.exportDefinitions()
  await expect(admin.diffDefinitions(file, { prune: patterns })).rejects.toThrow(text)
  const importing = admin.importDefinitions({ ...file, virtualHosts: ['new'] }, { prune: patterns })
  await expect(importing).rejects.toMatchObject({ outcome: 'not-applied', message: expect.stringContaining(text) })
  expect(await admin.exportDefinitions()).toEqual(before)
}

describe('the diff', () => {
  it('has the old and the new value of each field, and no hash', async () => {
    await client.queue('q').declare({ maxAttempts: 5, ttlMs: 9 })
    const file = {
      queues: [{ queue: 'q', settings: { maxAttempts: 9 }, bindings: ['a.#'] }],
      users: [{ user: 'deployer', tokens: { main: '1'.repeat(64) } }],
    }
    expect((await admin.diffDefinitions(file)).changes).toEqual([
      { action: 'change', kind: 'queue', name: 'q', fields: [{ field: 'settings.maxAttempts', old: 5, new: 9 }] },
      { action: 'create', kind: 'binding', name: 'q', fields: [{ field: 'pattern', old: null, new: 'a.#' }] },
      {
        action: 'change',
        kind: 'user',
        name: 'deployer',
        fields: [{ field: 'tokens.main', old: '(secret)', new: '(new secret)' }],
      },
    ])
  })

  it("has a queue's new dead-letter strategy, which an import applies, and which a file need not repeat", async () => {
    const fileWith = (amqp: Record<string, string>) => ({ queues: [{ queue: 'q', settings: { amqp } as object }] })
    const plain = { 'x-queue-type': 'quorum' }
    const chosen = { ...plain, 'x-dead-letter-strategy': 'at-least-once' }
    await admin.importDefinitions(fileWith(plain))
    expect(summaryOf(await admin.diffDefinitions(fileWith(chosen)))).toEqual(['change queue q'])
    for (const amqp of [chosen, plain]) {
      await admin.importDefinitions(fileWith(amqp))
      expect((await admin.exportDefinitions()).queues).toContainEqual(
        expect.objectContaining({ queue: 'q', settings: expect.objectContaining({ amqp: chosen }) }),
      )
    }
    await expect(admin.importDefinitions(fileWith({ ...chosen, 'x-queue-type': 'classic' }))).rejects.toThrow('amqp')
  })

  it('shows a new order of overrides only if it decides which one wins', async () => {
    const overrides = (...patterns: string[]) => ({
      settings: patterns.map((queues) => ({ queues, settings: { ttlMs: 9 } })),
    })
    await admin.importDefinitions(overrides('a.*', '*.b', 'c.d.*'))
    expect((await admin.diffDefinitions(overrides('c.d.*', 'a.*', '*.b'))).changes).toEqual([])
    const [change] = (await admin.diffDefinitions(overrides('a.*'))).changes
    expect(change).toMatchObject({ name: 'a.*', fields: [{ field: 'winsOver', old: [], new: ['*.b'] }] })
  })

  it.each([
    [{ partitions: 2 }, 'partitions from 3 to 2'],
    [{ retention: { ageMs: 5 } }, 'retention.ageMs from null to 5'],
    [{ config: '{}' }, 'config from'],
  ])('fails for %j, of which a plain import only warns', async (fields, text) => {
    const stream = { stream: 's', retention: 'forever', partitions: 3 } as const
    await admin.importDefinitions({ streams: [stream] })
    const file = { streams: [{ ...stream, ...fields }] }
    await expectRefusal(file, `streams[0] (the stream 's'): an import cannot change ${text}`)
    await expect(admin.diffDefinitions(file)).rejects.toThrow(text)
    const plans: DefinitionsDiff[] = []
    await admin.importDefinitions(file, { onPlan: (plan) => plans.push(plan) })
    expect(plans).toEqual([{ changes: [], warnings: [expect.stringContaining(text)] }])
  })

  it("knows that an import replaces another protocol's defaults", async () => {
    const defaults = { protocol: 'kafka', names: ['ageMs'] } as const
    await command({ type: 'declareStream', stream: 's', retention: { ageMs: 9000 }, defaults })
    await command({
      type: 'configureQueue',
      queue: 'q',
      settings: { ttlMs: 9 },
      defaults: { protocol: 'sqs', names: ['ttlMs'] },
    })
    const file = { streams: [{ stream: 's', retention: { ageMs: 5000 } }], queues: [{ queue: 'q' }] }
    expect((await admin.diffDefinitions(file)).changes.flatMap(({ fields }) => fields)).toEqual([
      { field: 'retention.ageMs', old: 9000, new: 5000 },
      { field: 'settings.ttlMs', old: 9, new: null },
    ])
    await admin.importDefinitions(file)
    expect(await admin.exportDefinitions()).toMatchObject({ streams: file.streams })
    expect((await client.queue('q').stats()).ttlMs).toBeUndefined()
  })
})

describe('pruning', () => {
  it("removes a user's permissions and trust rules that the file lacks, and keeps its credentials", async () => {
    const token = 'the token of the shop'
    const trust = { 'corp:sub=a': true, 'corp:sub=b': true } as const
    await admin.setUser('shop.web', { tokens: { main: token }, trust, rights: { observe: true, read: ['#'] } })
    const exported = await admin.exportDefinitions({ credentials: false })
    expect(exported.users![1]).toEqual({
      user: 'shop.web',
      trust: Object.keys(trust),
      rights: { observe: true, read: ['#'] },
    })
    await admin.importDefinitions(
      { users: [{ user: 'shop.web', trust: ['corp:sub=b'], rights: { read: ['#'] } }] },
      { prune },
    )
    const { rights, trust: rules } = (await admin.users()).find(({ user }) => user === 'shop.web')!
    expect([rights, rules]).toEqual([{ read: ['#'] }, ['corp:sub=b']])
    await mesh.connect({ logger: false, token })
  })

  it('spares temporary queues, those of the cluster, and the user who imports', async () => {
    await client.queue('temporary').declare({ durable: false })
    await client.queue('meshmq.own').declare()
    await client.queue('old').declare()
    const diff = await admin.diffDefinitions({}, { prune: ['#'] })
    expect(summaryOf(diff)).toEqual(['change user deployer', 'remove queue old', 'keep user deployer'])
    expect(diff.warnings).toEqual(["the user 'deployer' keeps its present login and admin, since it imports"])
  })

  it('leaves the user who imports only admin and the present login, and shows that as a difference', async () => {
    await admin.setUser('deployer', {
      tokens: { other: 'another token of the deployer' },
      trust: { 'corp:sub=bob': true },
    })
    const onPlan = (plan: DefinitionsDiff) => expect(summaryOf(plan)).toContain('keep user deployer')
    await admin.importDefinitions({}, { prune: ['#'], onPlan })
    const [user] = (await admin.exportDefinitions()).users!
    expect([user!.rights, Object.keys(user!.tokens!), user!.trust ?? []]).toEqual([{ admin: true }, ['main'], []])
  })

  it('removes a chain of dead-letter queues, and a stream after its group', async () => {
    const queues = [
      { queue: 'shop.a' },
      { queue: 'shop.b', settings: { deadLetter: 'shop.c' } },
      { queue: 'shop.c', settings: { deadLetter: 'shop.a' } },
      { queue: 'shop.s.g', group: { stream: 'shop.s' } },
    ]
    await admin.importDefinitions({ queues, streams: [{ stream: 'shop.s', retention: 'forever' }] })
    await admin.importDefinitions({}, { prune })
    expect(JSON.stringify(await admin.exportDefinitions())).not.toContain('shop.')
  })

  it('is refused for a message in flight', async () => {
    await client.queue('shop.full').declare()
    await client.queue('shop.full').send(1)
    await client.queue('shop.full').receive()
    await expectRefusal({}, "the queue 'shop.full' has messages")
  })

  it('keeps a queue with its binding and override if a message arrives after the dry run', async () => {
    await admin.importDefinitions({ settings: [{ queues: 'shop.late', settings: { ttlMs: 9e8 } }] })
    await client.queue('shop.late').declare()
    await client.queue('shop.late').bind('dead')
    await client.queue('source').declare({ deadLetter: { topic: 'dead' } })
    await client.queue('source').send('late')
    // The import's new limit makes the message a dead letter before its override ends the route, which the dry run cannot foresee.
    const settings = { maxLength: 0, overflow: 'drop-oldest' } as const
    const file = {
      queues: [{ queue: 'source', settings }],
      settings: [{ queues: 'source', settings: { deadLetter: false } }],
    } as const
    await expect(admin.importDefinitions(file, { prune })).rejects.toMatchObject({
      code: 'Precondition',
      outcome: 'unknown',
    })
    await client.publish('dead', 'later')
    expect((await client.queue('shop.late').stats()).ready).toBe(2)
    expect((await admin.exportDefinitions()).settings).toContainEqual(expect.objectContaining({ queues: 'shop.late' }))
  })

  it('removes a dead-letter queue with the override that names it', async () => {
    const settings = [{ queues: 'shop.a', settings: { deadLetter: 'shop.dead' } }]
    await admin.importDefinitions({ queues: [{ queue: 'shop.dead' }], settings })
    await admin.importDefinitions({}, { prune })
    expect(JSON.stringify(await admin.exportDefinitions())).not.toContain('shop.')
  })

  it('is refused if it uncovers the stricter limits that an override has hidden', async () => {
    const queues = [
      { queue: 'shop.a', settings: { ttlMs: 5 } },
      { queue: 'shop.b', settings: { ttlMs: 5 } },
      { queue: 'shop.c', settings: { ttlMs: 9e8, deadLetter: false } },
      { queue: 'shop.d', settings: { ttlMs: 5 } },
      { queue: 'shop.e.f' },
    ] as const
    const kept = [
      { queues: 'shop.d', settings: { ttlMs: 9e8 } },
      { queues: '*.*.*', settings: { ttlMs: 7 } },
    ]
    const hiding = { queues: 'shop.#', settings: { ttlMs: 9e7, deadLetter: { topic: 'dead' } } }
    await admin.importDefinitions({ queues, settings: [...kept, hiding] })
    await expect(admin.importDefinitions({ queues, settings: kept }, { prune })).rejects.toThrow(
      [
        "settings.ttlMs 5, as declared, takes effect and may remove messages of the queue 'shop.a' and 1 more",
        "settings.deadLetter false, as declared, takes effect and may remove messages of the queue 'shop.c'",
        "settings.ttlMs 7, from the override '*.*.*', takes effect and may remove messages of the queue 'shop.e.f'",
      ].join('; '),
    )
  })

  it('is refused if it uncovers the stricter limits that a policy has hidden', async () => {
    const policy = { virtualHost: 'shop', pattern: '^[qs]$', amqpOnly: false }
    const file = {
      virtualHosts: ['shop'],
      queues: [{ queue: 'shop.q' }, { queue: 'shop.other' }, { queue: 'q' }],
      streams: [{ stream: 'shop.s', retention: { ageMs: 5000 } }],
      policies: [{ ...policy, policy: 'low', definition: { 'message-ttl': 5 } }],
    }
    const hiding: Policy[] = [
      { ...policy, policy: 'queues', priority: 1, definition: { 'max-length': 9 } },
      { ...policy, policy: 'streams', priority: 1, definition: { 'max-age': '7D' } },
    ]
    await admin.importDefinitions({ ...file, policies: [...file.policies, ...hiding] })
    await expect(admin.importDefinitions(file, { prune })).rejects.toThrow(
      [
        "retention.ageMs 5000, as declared, takes effect and may remove messages of the stream 'shop.s'",
        "settings.ttlMs 5, from the policy 'shop.low', takes effect and may remove messages of the queue 'shop.q'",
      ].join('; '),
    )
  })

  it('names amqpOnly as the cause if a policy begins to match more', async () => {
    const policy = { virtualHost: 'shop', policy: 'cap', pattern: '', definition: { 'max-length': 9 } }
    const file = { virtualHosts: ['shop'], queues: [{ queue: 'shop.q' }] }
    await admin.importDefinitions({ ...file, policies: [policy] })
    const importing = admin.importDefinitions({ ...file, policies: [{ ...policy, amqpOnly: false }] }, { prune })
    await expect(importing).rejects.toThrow(/whose amqpOnly becomes false.*; remove "amqpOnly": false from the file/)
  })

  it('is refused for a protected queue, and removes no protected pattern', async () => {
    await admin.importDefinitions({ queues: [{ queue: 'shop.kept' }], protected: ['shop.#'] })
    await expectRefusal({}, "'shop.#'")
    await admin.importDefinitions({ queues: [{ queue: 'shop.kept' }], protected: [] }, { prune: ['#'] })
    expect((await admin.exportDefinitions()).protected).toEqual(['shop.#'])
  })

  it('is refused for an exchange that others still use', async () => {
    const exchanges = [{ exchange: 'shop.x', kind: 'fanout' }] as const
    await admin.importDefinitions({ exchanges })
    await expectRefusal(
      { queues: [{ queue: 'q', settings: { deadLetter: { exchange: 'shop.x' } } }] },
      "names the exchange 'shop.x'",
    )
    await admin.importDefinitions({ queues: [{ queue: 'mail', boundTo: [{ exchange: 'shop.x', key: '' }] }] })
    await expectRefusal({}, "the exchange 'shop.x' is in use")
  })

  it('keeps the schedules of a pruned user, and is refused if the file has one', async () => {
    const schedules = [{ schedule: 'nightly', everyMs: 9e8, topic: 't', message: 'AAE=', owner: 'shop.old' }]
    await admin.importDefinitions({ users: [{ user: 'shop.old' }], schedules })
    const diff = await admin.diffDefinitions({}, { prune })
    expect(summaryOf(diff)).toEqual(['remove user shop.old'])
    expect(diff.warnings).toEqual([expect.stringContaining("the schedule 'nightly' will be paused")])
    await expectRefusal({ schedules }, "its owner 'shop.old' would be pruned")
    await admin.importDefinitions({}, { prune })
    expect(await client.getSchedule('nightly')).toBeDefined()
  })
})

it.each([
  [{ queues: [{ name: 'a' }] }, "queues[0].name: there is no such field; did you mean 'queue'?"],
  [{ Queues: [] }, "Queues: there is no such field; did you mean 'queues'?"],
  [{ queues: [{ queue: 'a', maxAttempts: 1 }] }, "did you mean 'settings.maxAttempts'?"],
  [{ queues: [{ queue: 'a', settings: { ttl: 1 } }] }, "did you mean 'ttlMs'?"],
  [
    { queues: [{ queue: 'a', settings: { retry: { facter: 1 } } }] },
    "queues[0].settings.retry.facter (the queue 'a'): there is no such field; did you mean 'factor'?",
  ],
  [
    { queues: [{ queue: 'a', settings: { ttlMs: '5 s' } }] },
    "settings.ttlMs (the queue 'a'): must be a whole number, not a string",
  ],
  [{ queues: [{ queue: 'a', settings: { maxAttempts: 0 } }] }, 'queues[0].settings.maxAttempts'],
  [{ queues: [{ queue: 'a', bindings: ['a', 'b..c'] }] }, 'queues[0].bindings[1]'],
  [{ exchanges: [{ exchange: 'x' }] }, "exchanges[0].kind (the exchange 'x'): is missing"],
  [{ users: [{ user: 'u', trust: ['ann'] }] }, 'users[0].trust[0]'],
  [{ protected: ['a..b'] }, 'protected[0]'],
  [[], 'the definitions: must be an object, not a list'],
])('The error for %j names the field', async (file, text) => {
  await expect(admin.importDefinitions(file as Definitions)).rejects.toMatchObject({
    code: 'Validation',
    message: expect.stringContaining(text),
  })
})

it('A quoted number counts as a number, except where a string may stand', async () => {
  const settings = { ttlMs: '5000', retry: { initialMs: '100', factor: 2, maxMs: '900' } }
  await admin.importDefinitions({ queues: [{ queue: '7', settings }] } as never)
  expect((await admin.exportDefinitions()).queues).toContainEqual(
    expect.objectContaining({
      queue: '7',
      settings: expect.objectContaining({ ttlMs: 5000, retry: { initialMs: 100, factor: 2, maxMs: 900 } }),
    }),
  )
})

it("The published schema is the one that validates (renew it with 'meshmq definitions schema')", () => {
  const published = readFileSync(new URL('../../docs/reference/definitions.schema.json', import.meta.url), 'utf8')
  expect(JSON.parse(published)).toEqual(JSON.parse(definitionsSchema()))
})

describe('an import among many queues', () => {
  const queues = Array.from({ length: 30 }, (_, i) => ({
    queue: `shop.q${i}`,
    settings: { maxAttempts: 5 },
    bindings: [`to.${i}`],
    boundTo: [{ exchange: 'amq.direct', key: `k${i}` }],
  }))
  /** Returns the commands that the client sends, and those that it has the node try. */
  async function sentBy(run: () => Promise<unknown>) {
    const session = Client.sessionOf(client)
    const [commands, queries] = [vi.spyOn(session.publisher, 'command'), vi.spyOn(session.queries, 'ask')]
    await run()
    const sent = commands.mock.calls.map(([{ type }]) => type)
    const tried = queries.mock.calls.flatMap(([, fields]) => (fields as { commands?: [] }).commands ?? []).length
    vi.restoreAllMocks()
    return { sent, tried }
  }
  beforeEach(() => admin.importDefinitions({ queues }))

  it.each([[[]], [prune]])('sends only the changes of its plan (prune: %j)', async (patterns) => {
    const [first, second, ...rest] = queues
    const file = {
      queues: [{ ...first!, settings: { maxAttempts: 9 } }, { ...second!, bindings: ['to.1', 'new'] }, ...rest],
    }
    const importing = () => admin.importDefinitions(file, { prune: patterns })
    expect(await sentBy(importing)).toEqual({ sent: ['configureQueue', 'bind'], tried: 2 })
    expect(await sentBy(importing)).toEqual({ sent: [], tried: 0 })
  })

  it('does not unbind the queue that it prunes', async () => {
    const { sent } = await sentBy(() => admin.importDefinitions({ queues: queues.slice(1) }, { prune }))
    expect(sent).toEqual(['deleteQueue'])
  })

  it('may be checked several times at once', async () => {
    const files = [1, 2, 3].map((count) => ({
      queues: Array.from({ length: 90 * count }, (_, i) => ({ queue: `new${i}` })),
    }))
    const diffs = await Promise.all(files.map((file) => admin.diffDefinitions(file)))
    expect(diffs.map(({ changes }) => changes.length)).toEqual([90, 180, 270])
  })
})

it('A new schedule cannot have an abbreviation as its time zone, but a stored one keeps it', async () => {
  const [cron, message] = ['0 9 1 7 *', 'AAE=']
  const set = (id: string, timeZone: string) => client.schedule(id, { cron, timeZone }, { topic: 'reports' })
  for (const timeZone of ['BST', 'ist']) await expect(set('new', timeZone)).rejects.toThrow('ambiguous abbreviation')
  await expectRefusal(
    { schedules: [{ schedule: 'new', cron, timeZone: 'BST', topic: 'reports', message }] },
    'ambiguous',
  )
  for (const timeZone of ['Europe/London', 'CET', 'utc']) await set('new', timeZone)
  await command({ type: 'setSchedule', schedule: 'old', cron, timeZone: 'BST', topic: 'reports', message })
  await set('old', 'BST')
  expect(new Date((await client.getSchedule('old'))!.dueAt!).getUTCHours()).toBe(3)
})
