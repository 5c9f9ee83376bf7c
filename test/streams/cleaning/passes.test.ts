/** When the cleaner runs, and what happens to a pass that meets quotas, damage and full disks. */

import { gzipSync } from 'node:zlib'
import { describe, expect, it } from 'vitest'
import { GZIP } from '../../../jepsen-lite/workloads/kafka/wire-client.ts'
import { ReplayedPages } from '../../../node/backup/replayed-pages.ts'
import { Snapshots } from '../../../node/gateway/reads/compacted/snapshots.ts'
import { Machine } from '../../../node/machine/index.ts'
import { pageBytes } from '../../../node/streams/page.ts'
import { MACHINE_VERSION } from '../../../wire/machine-version.ts'
import { NodeClock } from '../../simulation/node-clock.ts'
import { compactedTopic, PROMPT } from '../support/compacted.ts'
import { holdSegmentWrites } from '../support/held-writes.ts'

type Topic = ReturnType<typeof compactedTopic>

/** Each letter is a record with that key. A capital is its tombstone. */
const rowsOf = (letters: string) =>
  [...letters].map((each) => ({ key: each.toLowerCase(), value: each < 'a' ? null : each.repeat(100) }))

async function cleanedAfter({ world, clean, fetch }: Topic, ms: number): Promise<string> {
  world.advance(ms)
  await clean()
  return (await fetch()).map(({ key, value }) => (value === null ? key!.toUpperCase() : key)).join('')
}

describe('the configs', () => {
  it.each([
    [{}, 7 * 86_400_000 + 300_000],
    [{ 'segment.ms': '5000' }, 5_000],
    [{ 'max.compaction.lag.ms': '7000' }, 7_000],
    [{ ...PROMPT, 'min.compaction.lag.ms': '9000' }, 9_000],
  ])('%j remove a replaced record after %i ms', async (configs, ms) => {
    const topic = compactedTopic(configs)
    topic.write(rowsOf('aba'))
    expect([await cleanedAfter(topic, ms - 1), await cleanedAfter(topic, 1)]).toEqual(['aba', 'ba'])
  })

  it('wait for the dirty ratio', async () => {
    const topic = compactedTopic({ 'segment.ms': '1' })
    const results = []
    for (const letters of ['abcd', 'aaa', 'aa']) {
      topic.write(rowsOf(letters))
      results.push(await cleanedAfter(topic, 1))
    }
    expect(results).toEqual(['abcd', 'abcdaaa', 'bcda'])
  })

  it("count a tombstone's retention from the pass that removed its values", async () => {
    const topic = compactedTopic({ ...PROMPT, 'delete.retention.ms': '1000' })
    topic.write(rowsOf('aAb'))
    expect([await cleanedAfter(topic, 5_000), await cleanedAfter(topic, 999), await cleanedAfter(topic, 1)]).toEqual([
      'Ab',
      'Ab',
      'b',
    ])
  })

  it('do not end a pass if they are set to the same values', async () => {
    const { write, clean, configure } = compactedTopic()
    write(rowsOf('aa'))
    expect(await clean(9, async () => configure(PROMPT) === 'ok')).toContain('finishCleaning')
  })

  it('apply to a pass that has begun', async () => {
    const topic = compactedTopic()
    topic.write(rowsOf('aa'))
    await topic.clean(
      9,
      async ({ type }) => type !== 'rewriteSegments' || topic.configure({ 'min.compaction.lag.ms': '9000' }) === 'ok',
    )
    expect(await cleanedAfter(topic, 1)).toBe('aa')
  })
})

it("A topic that gains compaction loses the limits of RabbitMQ's policies", async () => {
  const topic = compactedTopic()
  const retention = () => topic.world.machine.streams.info('c')!.retention
  topic.configure({}, false)
  topic.client.control({
    type: 'setPolicy',
    policy: 'p',
    pattern: '^c$',
    definition: { 'max-length-bytes': 1 },
    applyTo: 'streams',
    amqpOnly: false,
  })
  expect(retention()).toEqual({ bytes: 1 })
  topic.configure(PROMPT)
  topic.write(rowsOf('abc'))
  expect([retention(), await cleanedAfter(topic, 1)]).toEqual([{}, 'abc'])
})

it('A restart during a migration changes neither the times of the tail nor the records', async () => {
  const { world, write, clean, fetch } = compactedTopic({}, { version: 5 })
  for (const letters of ['ab', 'ca']) write(rowsOf(letters), { timestampMs: 900 })
  world.advance(310_000)
  world.machine.raise(MACHINE_VERSION)
  write(rowsOf('d'), { timestampMs: 7 })
  world.advance(1_000)
  expect(await clean(2)).toEqual(['migrateRows', 'migrateRows'])
  // Each entry compares the machine with a restarted one.
  world.advance(1)
  expect((await fetch()).map(({ offset }) => offset)).toEqual([1, 2, 3, 4])
})

it('The gaps of a topic that loses compaction are indexed up to the limit, and further after a trim', async () => {
  const { world, client, write, clean, configure } = compactedTopic(PROMPT, { gapBlocksMax: 12 })
  const needs = () => world.machine.redis.needsOf({ operations: [{ type: 'trim', name: 'c', length: 1 }] })
  write(rowsOf('abcdefghijklm'.replace(/./g, '$&$&')))
  await clean()
  configure({}, false)
  await expect(clean(2)).rejects.toMatchObject({ code: 'LimitExceeded' })
  expect(needs()).toMatchObject([{ gapIndex: true }])
  client.control({ type: 'trimStream', stream: 'c', partition: 0, offset: 22 })
  expect([await clean(2), needs()]).toEqual([['indexGaps'], []])
  expect(world.machine.redis.describe('c')).toMatchObject({ kind: 'stream', length: 2 })
})

it('A migrated topic expires its old records on time', async () => {
  const topic = compactedTopic({}, { version: 5 })
  topic.configure({}, true, { ageMs: 10_000 })
  topic.write(rowsOf('a'))
  topic.world.advance(9_000)
  topic.write(rowsOf('b'))
  topic.world.machine.raise(MACHINE_VERSION)
  expect([await cleanedAfter(topic, 1), await cleanedAfter(topic, 3_000)]).toEqual(['ab', 'b'])
})

it('The scan for a snapshot ends when no reader has asked for it for a while', async () => {
  const { world, write, reader } = compactedTopic()
  write(rowsOf('aa'))
  let nowMs = 0
  const snapshots = new Snapshots({ now: () => nowMs, defer: queueMicrotask }, reader)
  const ask = (offset: number) => snapshots.windowAt(world.machine.streams.cleaning('c', 0)!, offset, 2)
  const scans = [ask(0), ask(1)]
  nowMs = 60_000
  const results = await Promise.allSettled([...scans, ask(1)])
  expect(results.map(({ status }) => status)).toEqual(['rejected', 'fulfilled', 'fulfilled'])
})

function quotaOwnerOf({ world, client }: Topic, user: string, diskBytes: number) {
  client.control({ type: 'setUser', user, rights: { queues: ['#'], publish: ['#'] }, quotas: { diskBytes } })
  return { from: world.open({ user, isLocal: true }), used: () => world.machine.users.usage(user).diskBytes }
}

it('Users who share a partition pay only for their own remaining records', async () => {
  const topic = compactedTopic()
  const [ann, bob] = [quotaOwnerOf(topic, 'ann', 1e6), quotaOwnerOf(topic, 'bob', 1e6)]
  for (const [ofBob, ofNobody] of ['bx', 'cy', 'dz']) {
    topic.write(rowsOf(ofBob!), bob)
    topic.write(rowsOf(ofNobody!))
    topic.write(rowsOf('a'), ann)
  }
  const ofThree = bob.used()
  await topic.clean()
  expect([ann.used(), bob.used()]).toEqual([ofThree / 3, ofThree])
})

it('A record still counts when the partition has forgotten its session', async () => {
  const topic = compactedTopic(PROMPT, { hasTwin: false })
  const ann = quotaOwnerOf(topic, 'ann', 1e6)
  topic.write(rowsOf('a'), ann)
  const ofOne = ann.used()
  for (let i = 0; i < 128; i++) topic.write(rowsOf('b'), { from: topic.world.open({ user: 'ann', isLocal: true }) })
  await topic.clean()
  expect([topic.world.machine.streams.cleaning('c', 0)!.cleaning.writers.size, ann.used()]).toEqual([128, 2 * ofOne])
})

it('A user whose current values nearly fill the quota does not cause a pass with each write', async () => {
  const topic = compactedTopic({})
  const ann = quotaOwnerOf(topic, 'ann', 100_000)
  topic.write([{ key: 'large', value: 'x'.repeat(85_000) }], ann)
  expect(await topic.clean()).toContain('finishCleaning')
  topic.write(rowsOf('a'), ann)
  expect(await topic.clean()).toEqual([])
})

it('A user near the quota diskBytes gets an early pass, and then pays only for what remains', async () => {
  const topic = compactedTopic({})
  const { write, clean } = topic
  const { from, used } = quotaOwnerOf(topic, 'ann', 2_000)
  write(rowsOf('ab'), { from })
  const ofTwo = used()
  for (let round = 0; round < 2; round++) {
    expect(Array.from({ length: 10 }, () => write(rowsOf('a'), { from })).at(-1)).toBe('LimitExceeded')
    await clean()
    expect(used()).toBe(ofTwo)
  }
})

describe('a rewrite', () => {
  /** `disturb` runs just before the rewrite of the only segment is applied. */
  async function rewritten(disturb: (topic: Topic) => void) {
    const topic = compactedTopic(PROMPT, { nodes: 2 })
    const { world } = topic
    topic.write(rowsOf('abacb'), { form: 'gzip' })
    await topic.clean(9, async ({ type }) => {
      if (type === 'rewriteSegments') await world.sealed().then(() => disturb(topic))
      return true
    })
    await world.pass(3_000)
    return {
      ...topic,
      source: world.seals[0]!.segment,
      segment: world.machine.streams.segments()[0]!,
      node: world.nodes[1]!,
    }
  }

  it('holds back checkpoints and keeps its source until it is written', async () => {
    let release = () => {}
    const { world, node, source, segment } = await rewritten(({ world }) => {
      release = holdSegmentWrites(world.nodes[1]!.disk)
    })
    const { isWritten } = node.segments.hold()
    node.segments.checkpointed()
    await world.pass(1_000)
    expect([isWritten(), node.segments.pages.has(source.name)]).toEqual([false, true])
    release()
    await world.pass(31_000)
    expect([isWritten(), node.names, node.file(segment)]).toEqual([true, [segment.name], world.nodes[0]!.file(segment)])
  })

  it('keeps its source on a full disk', async () => {
    const setFree = (disk: object, value: number) => Object.defineProperty(disk, 'free', { configurable: true, value })
    const { world, node, source, segment } = await rewritten(({ world }) => setFree(world.nodes[1]!.disk, 0))
    expect([node.segments.holdsBackCheckpoints, node.names]).toEqual([true, [source.name]])
    setFree(node.disk, 2 ** 30)
    await world.sealed()
    expect([node.segments.holdsBackCheckpoints, node.file(segment)]).toEqual([false, world.nodes[0]!.file(segment)])
  })

  it('with a damaged source gets the result from a peer that has removed the source', async () => {
    const { world, node, segment } = await rewritten(({ world }) => {
      world.nodes[1]!.corrupt(world.seals[0]!.segment, 0)
      world.nodes[1]!.isConnected = false
    })
    world.nodes[0]!.segments.checkpointed()
    await world.pass(1_000)
    expect([node.segments.holdsBackCheckpoints, world.nodes[0]!.names]).toEqual([true, [segment.name]])
    node.isConnected = true
    await world.pass(8_000)
    expect([node.file(segment), node.errors]).toEqual([world.nodes[0]!.file(segment), []])
  })

  it('keeps a source that all nodes have just lost a page of, until the records are deleted', async () => {
    const { world, client, node, source } = await rewritten(({ world }) => {
      for (const each of world.nodes) each.corrupt(world.seals[0]!.segment, 0)
    })
    await world.pass(10_000)
    expect([node.segments.holdsBackCheckpoints, node.names.includes(source.name)]).toEqual([true, true])
    expect(JSON.stringify(node.errors)).toContain('a cleaned segment cannot be written')
    client.control({ type: 'trimStream', stream: 'c', partition: 0, offset: source.next })
    await world.pass(3_000)
    expect(node.segments.holdsBackCheckpoints).toBe(false)
  })

  it('leaves out a segment with lost pages, and no tombstone expires until its records are deleted', async () => {
    const topic = compactedTopic({ ...PROMPT, 'delete.retention.ms': '0' })
    const { world, client, write, clean, fetch } = topic
    write(rowsOf('ab'))
    await clean()
    world.nodes[0]!.corrupt(world.seals[0]!.segment, 0)
    write(rowsOf('Acc'))
    for (let i = 0; i < 2; i++) await expect(clean()).rejects.toThrow('the offsets 0 to 1 are damaged')
    expect((await fetch(2)).map(({ offset }) => offset)).toEqual([2, 4])
    client.control({ type: 'trimStream', stream: 'c', partition: 0, offset: 2 })
    expect([await cleanedAfter(topic, 1), await cleanedAfter(topic, 1)]).toEqual(['Ac', 'c'])
  })

  it('that compresses less than the producer pushes no value out of the retention', async () => {
    const { world, write, clean, fetch, configure } = compactedTopic()
    const bytes = () => world.machine.streams.partition('c', 0)!.bytes
    const compression = { ...GZIP, compress: (input: Uint8Array) => gzipSync(input, { level: 9 }) }
    write(rowsOf('p'))
    const before = bytes()
    write(
      [...'aab'].map((key, i) => ({ key, value: 'abc'.repeat(i * 100_000) })),
      { form: 'gzip', compression },
    )
    const limit = bytes() - before + 1
    configure(PROMPT, true, { bytes: limit })
    await clean()
    expect((await fetch()).map(({ key }) => key)).toEqual(['p', 'a', 'b'])
    expect(bytes() - before).toBeGreaterThan(limit)
  })

  it('is repeated for the backup of a node that has written none of its files', async () => {
    const { world, write, clean } = compactedTopic()
    for (const letters of ['abacd', 'bbe', 'ce']) {
      write(rowsOf(letters), { form: 'gzip' })
      await clean()
    }
    await world.sealed()
    const replay = new Machine()
    replay.raise(MACHINE_VERSION)
    const writes = world.entries
      .flatMap((entry, i) => replay.apply(i + 1, 1, entry))
      .filter((each) => each.type === 'seal' || each.type === 'rewrite')
    const entries = {
      entry: (index: number) => world.entry(index),
      appliedIndex: () => replay.appliedIndex,
      readEntries: async () => [],
    }
    const files = { read: async (_name: string, _at: number, length: number) => new Uint8Array(length) }
    const pages = new ReplayedPages({ clock: new NodeClock(world.scheduler, 0, 1), entries, files }, writes)
    const segments = replay.streams.segments()
    const { value } = await world.run(() => pages.of(segments).next())
    expect([segments.length, value.bytes]).toEqual([1, pageBytes(world.nodes[0]!.file(segments[0]!), 0)])
  })
})
