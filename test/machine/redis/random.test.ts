// @needs simulation
/** Random pipelines: beside a model, among the frames of all other features, and with damaged bytes. */

import { expect, it } from 'vitest'
import { compactEntry } from '../../../node/machine/entry/compact-entry.ts'
import { messagePosition } from '../../../node/machine/entry/entry.ts'
import { idAt, type StreamSegment } from '../../../node/machine/index.ts'
import { MessageReader } from '../../../node/replica/body-reader.ts'
import { limits } from '../../../wire/limits.ts'
import type { Operation, RedisTransaction } from '../../../wire/redis/operations.ts'
import type { EntryRange, LogRange, Result } from '../../../wire/redis/results.ts'
import { expectEqual } from '../../support/equal.ts'
import { fc, fewRuns, hasAllRuns, runs } from '../../support/property.ts'
import { brokenInvariants } from '../invariants/invariants.ts'
import { Chooser } from '../random/draws.ts'
import { randomLog, randomOf } from '../random/log.ts'
import { applyWithRestarts } from '../random/restarts.ts'
import { encodeFrameFor, entryOf, WALL_AHEAD_MS } from '../support/frames.ts'
import { scene } from '../support/scene.ts'
import { World } from '../support/world.ts'
import { REDIS_SECTIONS } from './all-sections.ts'
import { countOf, pipelineFrame, pipelineResultOf, RandomRedisClient } from './client.ts'
import { withRandomPipelines } from './mixed-log.ts'
import { type Expected, RedisModel } from './model.ts'

const NAMES = { values: ['v', 'w'], lists: ['l', 'm'], streams: ['s', 's', 's', 't'] }

function textsOf({ index, position, count = 1 }: Omit<LogRange, 'count'> & { count?: number }): string[] {
  return Array.from({ length: count }, (_, i) => `${index} ${position + i}`)
}

/** The result in the terms of the model. */
function plain(result: Result, operation: Operation, client: RandomRedisClient, seen: Set<string>): Expected {
  if ('failure' in result) return result.failure
  const entriesOf = ({ offset, count, id, logRange, segment }: EntryRange) => {
    const entries = Array.from({ length: count }, (_, i) => {
      const stream = segment && Number((segment as StreamSegment).name.split('-')[0])
      const run = client.sealed.get(stream!)?.findLast((each) => each.offset <= offset + i)
      const message = run ? `${run.index} ${run.position + offset + i - run.offset}` : logRange && textsOf(logRange)[i]
      if (run !== undefined) seen.add(`${operation.type} from a segment`)
      return { id: id === undefined ? idAt(run!, offset + i) : id + BigInt(i), ...(message && { message }) }
    })
    return 'isReversed' in operation && operation.isReversed ? entries.reverse() : entries
  }
  return {
    ...result,
    ...('ranges' in result && { ranges: result.ranges.flatMap(entriesOf) }),
    ...('logRanges' in result && { logRanges: result.logRanges.flatMap(textsOf) }),
    ...('messages' in result && { messages: result.messages.flatMap(textsOf) }),
    ...('logRange' in result && result.logRange && { logRange: textsOf(result.logRange) }),
  }
}

it('Operations give the results of the model, through checkpoints, seals and compaction', async () => {
  const seen = new Set<string>()
  const property = fc.property(fc.noBias(fc.nat()), (seed) => {
    const [random, model, { world, client: sender }] = [new Chooser(seed), new RedisModel(), scene()]
    const { machine } = world
    const [client, moves] = [new RandomRedisClient(random, machine, NAMES), new Moves()]
    const offload = random.chance(0.5) || undefined
    if (offload) sender.control({ type: 'setBucket', url: 's3://one' })
    const watched = new Map<string, number>()
    for (let step = 0; step < 120; step++) {
      for (const [name, missingAt] of watched) {
        const transaction = { operations: [], conditions: [{ name, version: '', missingAt }] }
        const passes = machine.redis.read(sender.session, [transaction], machine.wallMs)!.stop === undefined
        expectEqual([name, passes], [name, model.stillMissing.has(name)])
        if (!passes && !model.keys.has(name)) seen.add('created and deleted')
      }
      const name = random.pick(Object.values(NAMES).flat())
      model.watch(name)
      if (!model.keys.has(name)) watched.set(name, machine.appliedIndex)
      if (model.keys.get('s')?.kind === 'stream' && random.chance(0.3)) {
        const settings = { retention: {}, segmentBytes: limits.segmentBytesMin, ...(offload && { offload }) }
        sender.control({ type: 'declareStream', stream: 's', ...settings })
        // The declaration of another protocol ends the TTL.
        model.keys.get('s')!.untilMs = Infinity
      }
      world.timeMs += random.oneOf(0, 0, 1, 40, 1100)
      const transaction = client.withIds(client.transaction())
      const frame = pipelineFrame(sender, [transaction], 600)
      sender.sequence += frame.topics.length
      const effects = world.apply(frame)
      const { results: applied, stop } = pipelineResultOf(effects)!
      const [results] = applied
      model.begin(world.timeMs, world.timeMs + WALL_AHEAD_MS)
      const [condition] = transaction.conditions!
      if (condition !== undefined) {
        const [element, end] = [condition.messages![0]!, condition.nextAt!]
        const holds = model.nextAt(condition.name, end) === textsOf(element)[0] && !moves.isStale(element)
        expectEqual([condition, stop !== undefined && 'unmet' in stop], [condition, !holds])
        seen.add(holds ? 'nextAt holds' : 'nextAt fails')
        if (!holds) continue
      }
      if (results === undefined) {
        const mayStop = (each: Operation) =>
          each.type === 'range'
            ? each.isContinued
            : each.type === 'put' && /list|stream/.test(`${model.keys.get(each.name)?.kind}`)
        expectEqual([transaction.isStrict, transaction.operations.some(mayStop)], [true, true])
        continue
      }
      let [used, hasFailed] = [0, false]
      for (const [i, operation] of transaction.operations.entries()) {
        const messages = textsOf({
          index: world.entries.length,
          position: messagePosition(0, used),
          count: countOf(operation),
        })
        used += messages.length
        const got = plain(results![i]!, operation, client, seen)
        const modelled = moves.withValidHandles(operation, world.entries.length)
        moves.record(results![i]!)
        const expected: Expected = hasFailed && operation.isChained ? 'skipped' : model.apply(modelled, messages)
        const compared =
          typeof got === 'string' ? got : Object.fromEntries(Object.keys(expected).map((name) => [name, got[name]]))
        expectEqual([operation, compared], [operation, expected])
        hasFailed = typeof expected === 'string'
        seen.add(hasFailed ? (expected as string) : operation.type)
      }
      client.learn(effects)
      client.note(transaction, results!)
    }
    expectMessagesInLog(world, model, client)
  })
  await fc.assert(property, { numRuns: fewRuns(60), endOnFailure: true })
  if (!hasAllRuns) return
  const sealed = ['range', 'take', 'retake', 'claim', 'claimIdle'].map((type) => `${type} from a segment`)
  const failures = ['skipped', 'wrongKind', 'noKey', 'noGroup', 'groupExists', 'idTooLow']
  const others = ['remove', 'erase', 'trim', 'expire', 'nextAt holds', 'nextAt fails', 'created and deleted']
  expect([...seen]).toEqual(expect.arrayContaining([...sealed, ...failures, ...others]))
})

/** Tells which handles are stale. A handle no longer names a message that has moved since, even within its list. */
class Moves {
  #count = 0
  readonly #listedAfter = new WeakMap<object, number>()
  readonly #lastMove = new Map<string, number>()

  record(result: Result): void {
    if ('messages' in result) for (const handle of result.messages) this.#listedAfter.set(handle, this.#count)
    if ('logRanges' in result)
      for (const text of result.logRanges.flatMap(textsOf)) this.#lastMove.set(text, ++this.#count)
  }

  /** A handle that no peek has listed is current, unless `listedAfter` says otherwise. */
  isStale(handle: Omit<LogRange, 'count'>, listedAfter = this.#count): boolean {
    return (this.#lastMove.get(textsOf(handle)[0]!) ?? 0) > (this.#listedAfter.get(handle) ?? listedAfter)
  }

  /** Gives a removal the handles of the messages that the entry `index` has pushed, and drops its stale handles. */
  withValidHandles(operation: Operation, index: number): Operation {
    if (operation.type !== 'remove') return operation
    const pushed = operation.pushed?.map((number) => ({ index, position: messagePosition(0, number) })) ?? []
    const messages = [...operation.messages, ...pushed].filter(
      (handle) => operation.search !== undefined || !this.isStale(handle, 0),
    )
    return { ...operation, messages }
  }
}

/** Compaction by the references of a checkpoint keeps each message that the model has, unless it is sealed. */
function expectMessagesInLog({ machine, entries }: World, { keys }: RedisModel, { sealed }: RandomRedisClient): void {
  const checkpoint = machine.checkpoint()
  for (const _ of checkpoint.chunks());
  const references = checkpoint.references()
  const inSegments = new Set([...sealed.values()].flat().flatMap(textsOf))
  const all = [...keys.values()].flatMap((key) =>
    key.kind === 'value' ? key.message : key.kind === 'list' ? key.messages : key.entries.map(({ message }) => message),
  )
  for (const text of all.filter((each) => !inSegments.has(each))) {
    const [index = 0, position = 0] = text.split(' ').map(Number)
    const data = compactEntry(entries[index - 1]!, references.messages(index))
    expectEqual(new MessageReader().read({ index, term: 1, type: 0, data } as never, position, 1)?.message.length, 600)
  }
}

it('In an offloading stream, groups get only the sealed entries that the sender has loaded, and drop lost ones', async () => {
  const seen = new Set<string>()
  const property = fc.property(fc.noBias(fc.nat()), (seed) => {
    const [random, { world, client: sender }] = [new Chooser(seed), scene()]
    const { machine } = world
    const client = new RandomRedisClient(random, machine, { ...NAMES, streams: ['s'] })
    const apply = (transaction: RedisTransaction) => {
      const frame = pipelineFrame(sender, [transaction], 3_000)
      sender.sequence += frame.topics.length
      const effects = world.apply(frame)
      client.learn(effects)
      return pipelineResultOf(effects)!
    }
    sender.control({ type: 'setBucket', url: 's3://one' })
    world.apply({ kind: 'node', command: { type: 'folderChosen', folder: 'f' } })
    sender.control({ type: 'declareStream', stream: 's', retention: {}, segmentBytes: 16_384, offload: true })
    for (let i = 0; i < 10; i++) {
      const append = { operations: [{ type: 'append', name: 's', count: 4, creates: false }] } as const
      client.note(append, apply(append).results[0]!)
    }
    for (const group of ['g', 'h']) {
      apply({ operations: [{ type: 'createGroup', name: 's', group, after: '0-0', creates: false }] })
      apply(client.withIds({ operations: [{ type: 'take', name: 's', group, consumer: 'ann', max: 30, holds: true }] }))
    }
    for (let step = 0; step < 40; step++) {
      world.timeMs += random.oneOf(0, 1, 40)
      for (const { name, pages } of [...machine.bucket.unoffloaded()].slice(1).map(({ segment }) => segment)) {
        const key = `f/${name}.1`
        world.apply({ kind: 'node', command: { type: 'offloaded', bucket: 'one', key, pages, bytes: 1 } })
        world.apply({ kind: 'node', command: { type: 'objectsChecked', keys: [key], isDamaged: true } })
        if (random.chance(0.5)) sender.control({ type: 'acceptObjectLoss', key })
      }
      const drawn = Array.from({ length: 4 }, () => client.transaction().operations)
        .flat()
        .filter(({ type }) => /claim|take|acknowledge|erase/.test(type))
      const complete = client.withIds({ operations: drawn })
      const isPredicted = random.chance(0.5)
      const entries = isPredicted
        ? machine.redis
            .entriesToLoad(complete, world.timeMs + WALL_AHEAD_MS)
            .flatMap(({ streamId, entries }) => entries.map(({ offset }) => [streamId, offset] as const))
        : (complete.loaded?.entries.filter(() => random.chance(0.6)) ?? [])
      const loaded = { entries, lost: complete.loaded?.lost ?? [], isFull: !isPredicted && random.chance(0.3) }
      const { results, stop } = apply({ ...complete, loaded })
      if (stop !== undefined && 'unloaded' in stop) {
        expect(isPredicted).toBe(false)
        seen.add('unloaded')
      }
      client.note(complete, results[0] ?? [])
      const has = (places: typeof loaded.lost, offset: number) => places.some((place) => place[1] === offset)
      const runs = complete.sealed!.flatMap(({ runs }) => runs)
      for (const [i, result] of results[0]?.entries() ?? []) {
        const operation = drawn[i]!
        const delivers = operation.type === 'retake' || ('delivers' in operation && operation.delivers)
        for (const { offset, segment } of delivers && 'ranges' in result ? result.ranges : []) {
          if (segment === undefined) continue
          const isLossAccepted = (segment as StreamSegment).object?.isLost === true
          expect(has(entries, offset) || runs.some(([at, count]) => at <= offset && offset < at + count)).toBe(true)
          expect(has(loaded.lost, offset) && isLossAccepted).toBe(false)
          seen.add(operation.type).add(isLossAccepted ? 'intact in a damaged object' : 'intact')
          if (has(loaded.lost, offset)) seen.add('lost only for the sender')
        }
      }
    }
    expectEqual(machine.inspect(brokenInvariants), [])
  })
  await fc.assert(property, { numRuns: Math.max(8, runs(8)), endOnFailure: true })
  const cases = ['unloaded', 'retake', 'claim', 'claimIdle', 'intact in a damaged object', 'lost only for the sender']
  expect([...seen]).toEqual(expect.arrayContaining(cases))
})

it('Pipelines among all other features break no invariant, and restarts change nothing', async () => {
  const seen = new Set<unknown>()
  const property = fc.property(fc.noBias(randomLog), (log) => {
    const restarts = applyWithRestarts(withRandomPipelines(log), randomOf(log))
    for (const { sections } of restarts) for (const section of sections) seen.add(section)
  })
  await fc.assert(property, { numRuns: fewRuns(50), endOnFailure: true })
  if (hasAllRuns) expect([...seen]).toEqual(expect.arrayContaining(REDIS_SECTIONS))
})

it('No damaged byte of a pipeline makes the machine throw, or breaks an invariant', async () => {
  const property = fc.property(fc.noBias(fc.nat()), (seed) => {
    const [random, { world, client: sender }] = [new Chooser(seed), scene(new World())]
    const { machine } = world
    sender.control({ type: 'declareStream', stream: 's', retention: {}, segmentBytes: limits.segmentBytesMin })
    const client = new RandomRedisClient(random, machine, NAMES)
    for (let step = 0; step < 200; step++) {
      const transaction = random.chance(0.3) ? client.residentTransaction() : client.withIds(client.transaction())
      sender.sequence = machine.sessions.get(sender.session)!.lastSequence + 1
      const frame = pipelineFrame(sender, [transaction], 600)
      const { pipeline } = frame
      if (random.chance(0.5))
        pipeline![random.below(pipeline!.length)] = random.oneOf(0, 1, 9, 0x39, 0x7f, 0xc0, 0xc3, 0xff)
      const effects = world.applyBytes(entryOf(world.timeMs++, [encodeFrameFor(machine.version, step, frame)]))
      expectEqual(machine.inspect(brokenInvariants), [])
      client.learn(effects)
      client.note(transaction, pipelineResultOf(effects)?.results[0] ?? [])
    }
    expect(machine.stateHash()).toHaveLength(16)
  })
  await fc.assert(property, { numRuns: runs(100), endOnFailure: true })
})
