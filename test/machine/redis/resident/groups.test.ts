/** Consumer groups of streams in memory. The machine is restored from a checkpoint after every entry. */
import { expect, it } from 'vitest'
import { usageOf } from '../../../../node/machine/state/usage/counters.ts'
import { NO_ARRAY } from '../../../../node/redis-keyspace/base/replies.ts'
import { Protocol, STREAM_DEFAULTS } from '../../../../wire/model/protocol-defaults.ts'
import type { Operation } from '../../../../wire/redis/operations.ts'
import { restoredFrom } from '../../support/checkpoints.ts'
import { call, multi, piece, script } from './commands.ts'
import { residentScene } from './scene.ts'

const S = 'own.s'
const adds = (count: number) => Array.from({ length: count }, (_, i) => `XADD ${S} 1-${i + 1} f v`)
const read = (consumer: string, options = '') => `XREADGROUP GROUP g ${consumer} ${options}STREAMS ${S} >`
const PENDING = `XPENDING ${S} g`
const CREATE = `XGROUP CREATE ${S} g 0`
const refused = (text: string) => expect.objectContaining({ message: expect.stringContaining(text) })

function usage({ machine }: ReturnType<typeof residentScene>, user: string): number[] {
  const { redisGroups, redisConsumers, redisPendingEntries } = machine.inspect((state) => usageOf(state, user))
  return [redisGroups, redisConsumers, redisPendingEntries]
}

it('A failed script undoes its changes of a group, and is not audited', () => {
  const { run, pipeline, memoryBytes } = residentScene()
  run(...adds(3), CREATE, read('a', 'COUNT 1 '))
  const [before, bytes] = [run(`XINFO STREAM ${S} FULL`), memoryBytes()]
  const changes = [read('b'), `XACK ${S} g 1-1`, `XGROUP SETID ${S} g 0`, `XGROUP CREATE ${S} h 0`].map(call)
  const failed = pipeline(multi(script(...changes, "redis.call('GET', ('k'):rep(9000))"))).commands![0]!
  expect([failed.rejection, failed.audited]).toEqual([refused('too long'), undefined])
  expect([run(`XINFO STREAM ${S} FULL`), memoryBytes()]).toEqual([before, bytes])
  const { audited } = pipeline(multi(script(...changes))).commands![0]!
  expect(audited).toEqual([{ action: 'seekGroup', subject: 'g', detail: `stream '${S}'` }])
  expect(run(PENDING)).toEqual([[2, '1-2', '1-3', [['b', '2']]]])
  expect(memoryBytes()).toBeGreaterThan(bytes)
})

it('Groups count toward the quotas of their creator, and a read returns only as many entries as fit', () => {
  const scene = residentScene()
  const ann = scene.login('ann', { redisGroups: 1, redisConsumers: 2, redisPendingEntries: 3 })
  ann.run(...adds(5), CREATE)
  scene.run(read('a', 'COUNT 1 '), read('b'))
  expect(usage(scene, 'ann')).toEqual([1, 2, 3])
  expect(scene.run(read('a'))).toEqual(refused('quota of 3'))
  expect(scene.run(`XGROUP CREATECONSUMER ${S} g c`)).toEqual(refused('quota of 2'))
  expect(ann.run(`XGROUP CREATE ${S} h 0`)).toEqual(refused('quota of 1'))
  expect(ann.run(`COPY ${S} own.t`)).toEqual(refused('quota of 1'))
  expect(ann.run(`RENAME ${S} own.t`, 'PEXPIRE own.t 10')).toEqual(['OK', 1])
  scene.world.advance(20)
  expect(usage(scene, 'ann')).toEqual([0, 0, 0])
})

it('Groups on disk and in memory share the limits of the cluster', () => {
  const { run, send, setLimit } = residentScene()
  const onDisk = (group: string) => send({ operations: [{ type: 'createGroup', name: 'd', group, creates: true }] })
  setLimit('redisGroups', 2)
  setLimit('redisPendingEntries', 2)
  onDisk('one')
  run(...adds(3), CREATE)
  expect([run(`XGROUP CREATE ${S} h 0`), onDisk('two')]).toEqual([refused('2 Redis groups'), refused('2 Redis groups')])
  expect(run(read('a'))).toEqual(refused('2 pending entries'))
})

it('A worker can drain a stream that has filled the memory', () => {
  const { run, setLimit, memoryBytes } = residentScene()
  run(...adds(200), CREATE)
  setLimit('redisMemory', memoryBytes())
  expect(run(`XADD ${S} * f v`)).toEqual(refused('redisMemory'))
  run(`XAUTOCLAIM ${S} g new 0 0`)
  run(read('new', 'COUNT 2 '))
  expect(run(`XACK ${S} g 1-1 1-2`)).toEqual([2])
})

it("Moving or deleting another user's group needs the permission configure", () => {
  const { run, client, connect, world } = residentScene()
  const rights = { queues: [], publish: [], subscribe: [], respond: [], manage: false, read: [S] }
  client.control({ type: 'setUser', user: 'bob', rights })
  const bob = connect(world.open({ user: 'bob', isLocal: true }))
  expect(bob.run(`${CREATE} MKSTREAM`)).toEqual(refused("'configure'"))
  run(...adds(1), CREATE)
  for (const command of [`XGROUP SETID ${S} g 0`, `XGROUP DESTROY ${S} g`, `XCLAIM ${S} g a 0 1-1 LASTID 1-1`])
    expect(bob.run(script(call(command)))).toEqual(refused("'configure'"))
  expect(bob.run(`XGROUP CREATE ${S} h 0`, `XGROUP SETID ${S} h $`, `XGROUP DESTROY ${S} h`)).toEqual(['OK', 'OK', 1])
})

it('A read that finds nothing writes its key at most once a second', () => {
  const { run, machine, world } = residentScene()
  const revision = () => machine.redis.keys.revisionOf(S)
  run(`${CREATE} MKSTREAM`, read('a'))
  const before = revision()
  expect([run(read('a')), revision()]).toEqual([[NO_ARRAY], before])
  world.advance(1_000)
  run(read('a'))
  expect(revision()).not.toBe(before)
})

/** A stream on disk whose group has read all of its entries but the last. */
function onDisk(length: number, version?: number) {
  const scene = residentScene(undefined, version)
  const ann = scene.login('ann', { redisGroups: 1 })
  const apply = (operation: Operation) => ann.send({ operations: [operation] })
  apply({ type: 'createGroup', name: S, group: 'g', creates: true })
  for (let done = 0; done < length; done += 4_000) {
    const count = Math.min(4_000, length - done)
    apply({ type: 'append', name: S, count, creates: true, id: `1-${done + 1}` })
    apply({ type: 'take', name: S, group: 'g', consumer: 'a', max: Math.min(count, length - 1 - done), holds: true })
  }
  return { ...scene, apply }
}

it('A conversion moves the groups in its last step, also at their quota', () => {
  const scene = onDisk(3)
  const { run, send, apply, machine, world } = scene
  const convert = (from: number, ...ids: string[]) => {
    const items = ids.flatMap((id) => [id, '2', 'f', 'v'])
    return send(piece(S, { version: machine.redis.describe(S).version, type: 'stream', from, items }))
  }
  world.advance(700)
  convert(0, '1-1')
  expect(apply({ type: 'acknowledge', name: S, group: 'g', ids: ['1-1'] })).toEqual({ frozen: S })
  convert(1, '1-2', '1-3')
  expect([machine.redis.formOf(S), usage(scene, 'ann')]).toEqual(['stream', [1, 1, 2]])
  run(read('b'))
  expect(run(`${PENDING} - + 9`)).toEqual([
    [
      ['1-1', 'a', 700, 1],
      ['1-2', 'a', 700, 1],
      ['1-3', 'b', 0, 1],
    ],
  ])
})

it('A conversion is refused above 10,000 pending entries', () => {
  const { send, apply, machine } = onDisk(10_002)
  expect(send(piece(S))).toEqual(refused('10001 pending entries'))
  apply({ type: 'acknowledge', name: S, group: 'g', ids: ['1-1'] })
  expect([send(piece(S)), machine.redis.conversionOf(S)?.size]).toEqual([undefined, 0])
})

it('Version 8 has no groups in memory', () => {
  const { run, send } = onDisk(2, 8)
  expect((send(piece(S)) as Error).message).toMatch(/must stay a stream: it has consumer groups$/)
  for (const command of ['XGROUP CREATE t g 0 MKSTREAM', 'XACK t g x', 'XPENDING t g', 'XINFO CONSUMERS t'])
    expect(run(script(call(command)))).toEqual(refused('consumer groups are not available in a script'))
  expect(run('XINFO HELP')).toEqual(["ERR unknown subcommand 'HELP'. Try STREAM or GROUPS."])
})

it('If a transaction exceeds the quotas of several creators, its error names the same one after a checkpoint', () => {
  const scene = residentScene()
  for (const user of ['bob', 'ann']) {
    const creates = [1, 2].map((n) => `XGROUP CREATE ${S} ${user}${n} 0 MKSTREAM`)
    scene.login(user, { redisConsumers: 1 }).run(...creates, `XGROUP CREATECONSUMER ${S} ${user}1 a`)
  }
  const additions = ['bob1', 'ann1'].map((group) => `XGROUP CREATECONSUMER ${S} ${group} b`)
  expect(scene.run(...additions)).toEqual(refused("'ann'"))
})

it.for<[passes: boolean, ...commands: string[]]>([
  [true, read('b')],
  [true, `XREADGROUP GROUP g a STREAMS ${S} 0`],
  [true, `XACK ${S} g 1-1`],
  [true, `XCLAIM ${S} g b 0 1-1`],
  [true, `XAUTOCLAIM ${S} g b 0 0`],
  [true, `XGROUP CREATE ${S} h 0`, `XGROUP SETID ${S} h $`, `XGROUP DELCONSUMER ${S} g a`, `XGROUP DESTROY ${S} g`],
  [false, read('b'), `XADD ${S} * f v`],
  [false, `XDEL ${S} 1-2`, read('b')],
  [false, `XTRIM ${S} MAXLEN 0`],
  [false, read('b'), `EXPIRE ${S} 100`],
  [false, read('b'), `RENAME ${S} own.t`, `RENAME own.t ${S}`],
  [false, `DEL ${S}`, `${CREATE} MKSTREAM`],
])('As in Redis, only a change of groups passes a WATCH: %j', ([passes, ...commands]) => {
  for (const transactions of [[commands], commands.map((each) => [each])]) {
    const { run, machine } = residentScene()
    run(...adds(3), CREATE)
    run(read('a', 'COUNT 1 '))
    const watched = machine.redis.describe(S).version
    for (const each of transactions) run(...each)
    for (const { redis } of [machine, restoredFrom(machine.checkpoint().chunks())])
      expect(redis.describe(S).version === watched).toBe(passes)
  }
})

it('A TTL that an operation sets fails a WATCH, also after a change of a group', () => {
  const { run, send, machine } = residentScene()
  run(...adds(1), CREATE)
  run(read('a'))
  const conditions = [{ name: S, version: machine.redis.describe(S).version }]
  send({ operations: [{ type: 'expire', name: S, ttlMs: 9_000, when: [] }] })
  expect(send({ ...multi('PING'), conditions })).toEqual({ unmet: 0 })
})

it.for<[string, (scene: ReturnType<typeof onDisk>) => unknown, string]>([
  [
    'a Kafka client',
    ({ client }) => {
      const defaults = { protocol: Protocol.kafka, names: STREAM_DEFAULTS }
      client.control({ type: 'declareStream', stream: S, bind: [S], retention: {}, defaults, ifAbsent: true })
    },
    `a Kafka client has used it; if no other protocol needs it any more, run 'meshmq stream unbind ${S} ${S}'`,
  ],
  ['a binding', ({ client }) => client.control({ type: 'bindStream', stream: S, pattern: S }), 'it has bindings'],
  [
    'a queue on its topic',
    ({ client, configure }) => [configure('q'), client.control({ type: 'bind', queue: 'q', pattern: 'own.#' })],
    'a queue or another stream is bound to its name, and gets its entries',
  ],
  ['a source of dead letters', ({ configure }) => configure('q', { deadLetter: S }), 'it gets dead letters'],
])('A conversion that %s prevents is refused with that cause, from version 9 on', ([, use, cause]) => {
  const causes = [8, 9].map((version) => {
    const scene = onDisk(1, version)
    scene.apply({ type: 'deleteGroup', name: S, group: 'g' })
    use(scene)
    return (scene.send(piece(S)) as Error).message.split('must stay a stream: ')[1]
  })
  expect(causes).toEqual(['it has bindings', cause])
})
