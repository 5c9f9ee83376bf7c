// @needs nothing
import { describe, expect, it } from 'vitest'
import type { Definitions } from '../../../../client/index.ts'
import { isRabbitFile, readRabbitFile, translate } from '../../../../node/adapters/amqp/definitions/translate.ts'
import { isAllowed } from '../../../../wire/model/permissions/decisions.ts'
import type { PatternRight } from '../../../../wire/model/permissions/types.ts'

type Json = Record<string, unknown>

async function translated(json: Json, current: Definitions = {}, vhost?: string) {
  const { definitions, omissions } = await translate(readRabbitFile(json, vhost), current, false)
  const listed = omissions.map(({ kind, name, reason }) => `${kind} ${name}: ${reason}`).join('\n')
  return { ...definitions, listed }
}

const queue = (name: string, table: Json = {}) => ({ name, arguments: table })
const policy = (name: string, pattern: string, definition: Json, priority = 0, target = 'queues') => ({
  name,
  pattern,
  definition,
  priority,
  'apply-to': target,
})
const operatorPolicy = (...args: Parameters<typeof policy>) => ({
  name: args[0],
  component: 'operator_policy',
  value: policy(...args),
})

describe('the file', () => {
  it("is told from meshmq's definitions by its content", () => {
    const theirs = [{ rabbit_version: '3.8.2' }, { policies: [] }, { queues: [{ name: 'a' }] }]
    const ours = [{}, { queues: [], users: [] }, { queues: [{ queue: 'a' }], settings: [] }, { queues: [null] }]
    expect([theirs.every(isRabbitFile), ours.some(isRabbitFile)]).toEqual([true, false])
  })

  it.each([
    [{ queues: [{ name: 'a', vhost: '/', durable: 'yes' }] }, 'queues[0].durable: expected boolean'],
    [{ policies: {} }, 'policies: expected array'],
    [
      { parameters: [{ name: 'a', vhost: '/', component: 'operator_policy', value: {} }] },
      'parameters[0].value.pattern',
    ],
    [{ original_vhost_name: 'shop', queues: [queue('a')] }, "--vhost 'shop'"],
    [{ queues: [{ name: 'a', vhost: 'shpo' }] }, "the virtual host 'shpo'"],
  ])('is rejected with the place of its error: %j', async (json, message) => {
    await expect(translated(json)).rejects.toMatchObject({
      code: 'Validation',
      message: expect.stringContaining(message),
    })
  })

  it('takes a target only if it names no virtual hosts', () => {
    expect(() => readRabbitFile({ vhosts: [{ name: '/' }] }, 'shop')).toThrow('--vhost is for')
  })

  it('loses only the items that have no equivalent', async () => {
    const binding = (source: string, destination: string) => ({ source, destination, destination_type: 'queue' })
    const { queues, exchanges, listed } = await translated(
      {
        exchanges: [{ name: 'random', type: 'x-random' }, { name: 'amq.direct' }, { name: 'old', type: 'topic' }],
        queues: [
          { name: 'a', arguments: [] },
          { name: 'log', type: 'stream', durable: false },
          queue('bad', { 'x-expires': '5' }),
        ],
        bindings: [binding('random', 'a'), binding('amq.direct', 'log'), binding('old', 'a')],
        parameters: [{ name: 'copy', component: 'shovel', value: {} }],
      },
      { exchanges: [{ exchange: 'old', kind: 'fanout' }] },
      '/',
    )
    expect(queues).toMatchObject([{ queue: 'a', boundTo: [{ exchange: 'old', key: '' }] }])
    expect(exchanges).toMatchObject([{ exchange: 'old', kind: 'fanout' }])
    expect(listed.match(/^[^:]+/gm)).toEqual([
      'exchange random',
      'exchange old',
      'queue log',
      'queue bad',
      'binding random -> a',
      'binding amq.direct -> log',
      'parameter copy',
    ])
  })

  it('loses only the arguments and bindings that the cluster would reject', async () => {
    const to = { destination: 'a', destination_type: 'queue' }
    const json = {
      exchanges: [
        { name: 'hash', type: 'x-consistent-hash', arguments: { 'alternate-exchange': '' } },
        { name: 'odd', type: 'direct', arguments: { 'alternate-exchange': 'a'.repeat(2000) } },
      ],
      queues: [queue('a')],
      bindings: [
        ...['0', '2'].map((key) => ({ ...to, source: 'hash', routing_key: key })),
        { ...to, source: 'amq.match', arguments: { 'x-match': 'some' } },
      ],
    }
    const { exchanges, queues, listed } = await translated(json, {}, '/')
    expect(exchanges.map(({ alternate }) => alternate)).toEqual([undefined, undefined])
    expect(queues[0]!.boundTo).toEqual([{ exchange: 'hash', key: '2' }])
    expect(listed).toMatch(/^exchange odd: 'alternate-exchange' is left out.*\n.*not a weight.*\n.*'x-match' is none/)
  })

  it("may have a weight with a sign, and LavinMQ's name for a delayed exchange", async () => {
    const exchanges = [{ name: 'x', type: 'x-delayed-exchange', arguments: { 'x-delayed-type': 'x-consistent-hash' } }]
    const bindings = [{ source: 'x', destination: 'a', destination_type: 'queue', routing_key: '+2' }]
    expect(await translated({ exchanges, queues: [queue('a')], bindings }, {}, '/')).toMatchObject({
      exchanges: [{ kind: 'consistent-hash', delayed: true }],
      queues: [{ boundTo: [{ exchange: 'x', key: '2' }] }],
      listed: '',
    })
  })
})

describe('policies', () => {
  it('carry over with their operator policies, without the keys that are not supported', async () => {
    const { policies, listed } = await translated(
      {
        policies: [policy('p', '^a', { 'max-length': 5, 'federation-upstream-set': 'all', expires: 0 }, 2)],
        parameters: [operatorPolicy('cap', '^a', { 'max-length': 3 }, 0, 'quorum_queues')],
      },
      {},
      'shop',
    )
    const common = { virtualHost: 'shop', pattern: '^a' }
    expect(policies).toEqual([
      { ...common, policy: 'p', operator: false, applyTo: 'queues', priority: 2, definition: { 'max-length': 5 } },
      {
        ...common,
        policy: 'cap',
        operator: true,
        applyTo: 'quorum_queues',
        priority: 0,
        definition: { 'max-length': 3 },
      },
    ])
    expect(listed).toMatch(/'federation-upstream-set' is not a supported.*\n.*'expires' must be a whole number/)
  })

  it('are left out below one whose pattern cannot be used', async () => {
    const all = [policy('low', '.*', {}, 0), policy('odd', '(a)\\1', {}, 1), policy('high', 'b', {}, 2)]
    const { policies, listed } = await translated({ policies: all }, {}, '/')
    expect(policies.map((each) => each.policy)).toEqual(['high'])
    expect(listed).toMatch(/policy odd: .*backreferences.*\npolicy low: .*in place of 'odd'/)
  })
})

describe('permissions', () => {
  const permit = (vhost: string, configure: string, write = configure, read = configure) => ({
    user: 'ann',
    vhost,
    configure,
    write,
    read,
  })
  const inBoth = (...names: string[]) => ['/', 'shop'].flatMap((vhost) => names.map((name) => ({ name, vhost })))
  const broker = {
    vhosts: [{ name: '/' }, { name: 'shop' }],
    users: [{ name: 'ann' }],
    queues: inBoth('a.1', 'ab', 'b'),
    exchanges: inBoth('x'),
  }
  const NAMES = ['a.1', 'a.new', 'ab', 'b', 'x', 'shop', 'shop.a.1', 'shop.b', 'shop.x', 'meshmq.dead-letters']

  async function allowed(right: PatternRight, json: Json, current?: Definitions): Promise<string> {
    const { rights = {}, denied = {} } = (await translated({ ...broker, ...json }, current)).users[0]!
    return NAMES.filter((name) => isAllowed({ rights, denied }, right, name)).join(' ')
  }

  it.each([
    ['all of /', [permit('/', '.*')], 'a.1 a.new ab b x shop'],
    ['all of another virtual host', [permit('shop', '.*')], 'shop.a.1 shop.b shop.x'],
    ['all of / and a part of another', [permit('/', '.*'), permit('shop', '^b$')], 'a.1 ab b x shop.b'],
    ['a prefix', [permit('/', '^a')], 'a.1 a.new ab'],
    ['names in / that look like those of another', [permit('/', '^shop\\.')], ''],
    ['only what all three expressions match', [permit('/', '.*', '^[ab]', '^a\\.|x')], 'a.1'],
    ['the empty expression', [permit('/', '', '.*', '.*')], ''],
  ])('give queues for %s', async (_, permissions, names) => {
    expect(await allowed('queues', { permissions })).toBe(names)
  })

  it.each([
    ['shop', "also allows topics that begin with 'shop.'"],
    ['/', "cannot publish with the routing keys 'shop.*.#'"],
  ])('in %s are listed where topics share names with exchanges', async (vhost, reason) => {
    expect((await translated({ ...broker, permissions: [permit(vhost, '.*')] })).listed).toContain(reason)
  })

  it('keep the restrictions of routing keys', async () => {
    const restricted = (vhost: string, exchange: string) => ({
      permissions: [permit(vhost, '.*')],
      topic_permissions: [{ user: 'ann', vhost, exchange, write: '^a\\.', read: '^b$' }],
    })
    expect(await allowed('publish', restricted('/', 'amq.topic'))).toBe('a.1 a.new x')
    expect(await allowed('subscribe', restricted('/', 'amq.topic'))).toBe('b')
    expect(await allowed('publish', restricted('shop', 'x'))).toBe('shop.a.1 shop.b')
    expect(await allowed('queues', restricted('shop', 'x'))).toBe('shop.a.1 shop.b')
  })

  it('do not open amq.topic through the name of an exchange', async () => {
    const permissions = [permit('/', '', '^(x|a\\..*)$', '')]
    const bindings = [
      { vhost: '/', source: 'amq.topic', destination: 'b', destination_type: 'queue', routing_key: '#' },
    ]
    expect(await allowed('publish', { permissions })).toBe('x')
    expect(await allowed('publish', { permissions, bindings })).toBe('')
  })

  it('keep a user of an earlier import out of a new virtual host', async () => {
    const password = `$scrypt-sha256$ln=14,r=8,p=5$${'s'.repeat(22)}$${'h'.repeat(43)}`
    const current = { users: [{ user: 'ann', password, rights: { queues: ['#'] } }] }
    expect(await allowed('queues', { users: [] }, current)).toBe('a.1 a.new ab b x shop')
    expect(await allowed('queues', { users: [], permissions: [permit('shop', '.*')] }, current)).toBe(NAMES.join(' '))
  })

  it('come from tags and limits, and never for guest or for a user that exists', async () => {
    const users = [
      { name: 'ann', tags: 'administrator, monitoring', limits: { 'max-connections': 5 }, password_hash: 'AAAA' },
      { name: 'guest', tags: ['administrator'] },
      { name: 'ops' },
    ]
    const result = await translated({ users }, { users: [{ user: 'ops', rights: { admin: true } }] })
    expect(result.users).toEqual([
      {
        user: 'ann',
        rights: { admin: true, observe: true },
        metadata: { tags: 'administrator,monitoring' },
        denied: {},
        quotas: { connections: 5 },
      },
    ])
    expect(result.listed).toMatch(
      /^user ann: .*not a salted sha256 hash.*\nuser guest: .*\nuser ops: it exists already/,
    )
  })
})

describe('streams', () => {
  const stream = (name: string, table: Json = {}) => queue(name, { 'x-queue-type': 'stream', ...table })
  const HOUR_MS = 3_600_000

  it('keep their arguments and bindings, and may be the default type', async () => {
    const { streams, queues } = await translated({
      vhosts: [{ name: '/' }, { name: 'shop', default_queue_type: 'stream' }],
      queues: [
        { ...stream('a', { 'x-max-age': '1h' }), vhost: '/' },
        { name: 'b', vhost: 'shop' },
      ],
      bindings: [{ vhost: '/', source: 'amq.direct', destination: 'a', destination_type: 'queue', routing_key: 'k' }],
    })
    expect(queues).toEqual([])
    expect(streams).toMatchObject([
      {
        stream: 'a',
        retention: { ageMs: HOUR_MS },
        amqp: { 'x-max-age': '1h' },
        boundTo: [{ exchange: 'amq.direct', key: 'k' }],
      },
      { stream: 'shop.b', retention: 'forever', amqp: { hasDefaultType: true } },
    ])
  })

  it('and queues that exist stay as they are', async () => {
    const current = {
      queues: [{ queue: 'a' }],
      streams: ['b', 'c'].map((name) => ({ stream: name, retention: { count: 1 } })),
    }
    const file = { queues: [stream('a'), queue('b'), stream('c')], policies: [policy('p', '.*', { 'max-age': '1h' })] }
    const { streams, queues, listed } = await translated(file, current, '/')
    expect([queues, streams]).toMatchObject([[], current.streams])
    expect(listed).toMatch(/^queue a: .* the queue 'a' exists already/m)
    expect(listed).toMatch(/^queue b: .* the stream 'b' exists already/m)
    expect(listed).toMatch(/^queue c: it exists already/m)
  })
})
