import { describe, expect, it } from 'vitest'
import type { Definitions } from '../../../../client/index.ts'
import { isRabbitFile, readRabbitFile, translate } from '../../../../node/adapters/amqp/definitions/translate.ts'
import { limits } from '../../../../wire/limits.ts'
import { isAllowed, type PatternRight } from '../../../../wire/model/permissions.ts'

type Json = Record<string, unknown>

async function translated(json: Json, current: Definitions = {}, vhost?: string) {
  const { definitions, omissions } = await translate(readRabbitFile(json, vhost), current, false)
  const overrides = Object.fromEntries(definitions.settings.map(({ queues, settings }) => [queues, settings]))
  const listed = omissions.map(({ kind, name, reason }) => `${kind} ${name}: ${reason}`).join('\n')
  return { ...definitions, overrides, listed }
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
const quorum = { 'x-queue-type': 'quorum' }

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
  it('yield to lower limits and to other arguments of a queue', async () => {
    const queues = [
      queue('o.plain'),
      queue('o.low', { 'x-message-ttl': 5 }),
      queue('o.high', { 'x-message-ttl': 99, 'x-dead-letter-exchange': 'own' }),
    ]
    const policies = [policy('o', '^o\\.', { 'message-ttl': 10, 'dead-letter-exchange': 'dlx', 'ha-mode': 'all' })]
    const { overrides, listed } = await translated({ queues, policies }, {}, 'shop')
    expect(overrides).toEqual({
      'shop.o.plain': { ttlMs: 10, deadLetter: { exchange: 'shop.dlx' } },
      'shop.o.low': { deadLetter: { exchange: 'shop.dlx' } },
      'shop.o.high': { ttlMs: 10 },
    })
    expect(listed).toMatch(/^policy o: queues that are declared later do not get it: .*'dead-letter-exchange'/)
  })

  it('get a pattern only for what cannot make a later queue drop messages that RabbitMQ keeps', async () => {
    const queues = [queue('o.low', { 'x-message-ttl': 5 })]
    const policies = [policy('o', '^o\\.', { 'message-ttl': 10, 'max-length': 2 })]
    const { overrides, listed } = await translated({ queues, policies }, {}, '/')
    expect(overrides).toEqual({ 'o.*.#': { ttlMs: 10 }, 'o.low': { ttlMs: 5, maxLength: 2, overflow: 'drop-oldest' } })
    expect(listed).toMatch(/do not get its 'max-length'\n.*get its 'message-ttl' even if their own argument is lower/)
    const parameters = [operatorPolicy('ttl', '^o\\.', { 'message-ttl': 10 })]
    const routed = [policy('dlx', '^o', { 'dead-letter-exchange': 'dlx' })]
    expect((await translated({ policies: routed, parameters }, {}, '/')).overrides).toEqual({})
  })

  it('do not add up: only the highest applies, even if it has no settings here', async () => {
    const policies = [policy('all', '.*', { 'message-ttl': 10 }), policy('keep', '^keep', { 'ha-mode': 'all' }, 1)]
    const { overrides, listed } = await translated({ queues: [queue('a'), queue('keeper')], policies }, {}, 'shop')
    expect(overrides).toEqual({ 'shop.a': { ttlMs: 10 } })
    expect(listed).toBe("policy all: queues that are declared later do not get it: it overlaps with the policy 'keep'")
  })

  it.each([
    ['a tie', policy('other', 'a', { expires: 7 }), 'the same priority'],
    ['a higher one that cannot be evaluated', policy('other', '(?i)A', { expires: 7 }, 1), 'cannot be evaluated'],
  ])('are not applied under %s', async (_, other, reason) => {
    const policies = [policy('a', '^a$', { 'message-ttl': 10 }), other]
    const { overrides, listed } = await translated({ queues: [queue('a')], policies }, {}, '/')
    expect(overrides).toEqual({})
    expect(listed).toContain(reason)
  })

  it('are capped by operator policies, and treat the queue types as RabbitMQ does', async () => {
    const rejecting = { 'x-overflow': 'reject-publish' }
    const queues = [queue('c', rejecting), queue('q', { ...rejecting, ...quorum })]
    const policies = [policy('p', '', { 'max-length': 5, overflow: 'drop-head', 'delivery-limit': 3 })]
    const parameters = [operatorPolicy('cap', '', { 'max-length': 2 }, 0, 'quorum_queues')]
    expect((await translated({ queues, policies, parameters }, {}, 'shop')).overrides).toEqual({
      'shop.c': { maxLength: 5, overflow: 'reject' },
      'shop.q': { maxLength: 2, overflow: 'drop-oldest', maxAttempts: 4 },
    })
  })

  it('remove the default delivery limit of a quorum queue', async () => {
    const queues = [queue('q', { ...quorum, 'x-dead-letter-exchange': 'dlx' })]
    const result = await translated({ queues, policies: [policy('p', '', { 'delivery-limit': -1 })] }, {}, '/')
    expect(result.queues[0]!.settings).toMatchObject({ maxAttempts: null })
  })

  it.each(['.*', '^shop\\.', '^sdk\\.', '^meshmq\\.'])(
    "in / reach no other virtual host's queue, and none of the SDK: %s",
    async (pattern) => {
      const current = {
        virtualHosts: ['shop'],
        queues: [{ queue: 'sdk.jobs' }, { queue: 'shop.a', settings: { amqp: {} } as object }],
      }
      const { overrides } = await translated({ policies: [policy('p', pattern, { expires: 7 })] }, current, '/')
      expect(overrides).toEqual({})
    },
  )

  it('name the command that removes each pattern', async () => {
    const policies = [policy('p', '^(a|b)\\.', { 'message-ttl': 10, expires: 7 })]
    const { listed } = await translated({ policies }, {}, 'shop')
    expect(listed.match(/meshmq queue unset .*/g)).toEqual([
      "meshmq queue unset 'shop.a.*.#' ttlMs expiresMs",
      "meshmq queue unset 'shop.b.*.#' ttlMs expiresMs",
    ])
  })

  it('get no patterns in the virtual hosts for which the overrides run out', async () => {
    const settings = Array.from({ length: limits.overridesMax - 3 }, (_, i) => ({ queues: `x${i}`, settings: {} }))
    const inBoth = (item: Json) => ['a', 'b'].map((vhost) => ({ ...item, vhost }))
    const json = {
      vhosts: [{ name: 'a' }, { name: 'b' }],
      queues: [...inBoth(queue('q')), ...inBoth(queue('low', { 'x-expires': 5 }))],
      policies: inBoth(policy('p', '.*', { expires: 7 })),
    }
    const { overrides, queues, listed } = await translated(json, { settings })
    expect(overrides).toEqual({ 'a.*.#': { expiresMs: 7 }, 'a.low': { expiresMs: 5 }, 'b.q': { expiresMs: 7 } })
    expect(queues.find(({ queue }) => queue === 'b.low')).toMatchObject({ settings: { expiresMs: 5 } })
    expect(listed).toMatch(/^.*unset 'a.*\n.*do not get it: the cluster allows only 1000 overrides$/)
  })

  it('become settings of the queues when the overrides run out', async () => {
    const settings = Array.from({ length: limits.overridesMax }, (_, i) => ({ queues: `x${i}`, settings: {} }))
    const result = await translated(
      { queues: [queue('a')], policies: [policy('p', '', { expires: 7 })] },
      { settings },
      '/',
    )
    expect(result).toMatchObject({ settings: [], queues: [{ settings: { expiresMs: 7 } }] })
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
      { user: 'ann', rights: { admin: true, observe: true }, denied: {}, quotas: { connections: 5 } },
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

  it('get the retention of their policies', async () => {
    const { streams, listed } = await translated(
      {
        queues: [stream('a', { 'x-max-age': '1h', 'x-max-length-bytes': 5 }), stream('b'), stream('c'), stream('d')],
        policies: [
          policy('long', '^[ab]', { 'max-age': '2h', 'max-length-bytes': 900 }, 2, 'streams'),
          policy('beaten', '^[ac]', { 'max-age': '1s' }, 1, 'all'),
          policy('tied', '^c', { 'max-age': '2s' }, 1),
          policy('other type', '.*', { 'max-length-bytes': 1 }, 3, 'classic_queues'),
        ],
        parameters: [operatorPolicy('cap', '^b', { 'max-length-bytes': 700 })],
      },
      {},
      '/',
    )
    expect(streams!.map(({ retention }) => retention)).toEqual([
      { ageMs: 2 * HOUR_MS, bytes: 900 },
      { ageMs: 2 * HOUR_MS, bytes: 700 },
      'forever',
      'forever',
    ])
    expect(listed).toContain("queue c: it gets the retention of neither 'beaten' nor 'tied'")
  })

  it('and queues that exist stay as they are', async () => {
    const current = {
      queues: [{ queue: 'a' }],
      streams: ['b', 'c'].map((name) => ({ stream: name, retention: { count: 1 } })),
    }
    const file = { queues: [stream('a'), queue('b'), stream('c')], policies: [policy('p', '.*', { 'max-age': '1h' })] }
    const { streams, queues, listed } = await translated(file, current, '/')
    expect([queues, streams]).toMatchObject([[], current.streams])
    expect(listed.match(/^queue .(?=: it exists already)/gm)).toEqual(['queue a', 'queue b', 'queue c'])
  })
})
