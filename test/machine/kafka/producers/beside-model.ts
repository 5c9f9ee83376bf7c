/**
 * Applies the frames of random producers to the machine and to their model. After each entry the machine is restored
 * from a checkpoint, and the log is compacted by that checkpoint's references.
 */
import { REPLACED_KEPT_MS } from '../../../../node/machine/base/constants.ts'
import { compactEntry } from '../../../../node/machine/entry/compact-entry.ts'
import { positionFrame, positionMessage } from '../../../../node/machine/entry/entry.ts'
import { StoredFrame } from '../../../../node/machine/entry/entry-reader.ts'
import { type Effect, isInSpans, isMarker, type StreamRange } from '../../../../node/machine/index.ts'
import { viewOf } from '../../../../wire/frame.ts'
import type { ControlCommand } from '../../../../wire/frames/control.ts'
import { type SettleItem, SettleOutcome } from '../../../../wire/frames/settle.ts'
import { limits } from '../../../../wire/limits.ts'
import { endsOf } from '../../../../wire/model/stream.ts'
import { expectEqual, expectFields } from '../../../support/equal.ts'
import type { Chooser } from '../../random/draws.ts'
import { consumerGroupsOf } from '../../support/consumer-groups.ts'
import { scene } from '../../support/scene.ts'
import { readAll } from '../../support/streams.ts'
import { codeOf } from '../../support/world.ts'
import { labelOf, ProducerClient, type ProducerFrame } from './client.ts'
import { type Message, type Partition, ProducerModel, stableOf } from './model.ts'

type Place = Pick<Message, 'index' | 'position'>

const textOf = ({ index, position }: Place) => `${index} ${position}`
const HOUR_MS = 3_600_000

/**
 * The stream `p` is sealed early, and `c` is compacted. The queue `q` and the stream `copy` are bound to both. The stream
 * `b` is like `p`, but gets these bindings and its group at random times, and accepts stored batches until then.
 */
export class ProducersBesideModel {
  /** The outcomes and situations that have occurred. */
  readonly seen = new Set<string>()
  readonly #random: Chooser
  readonly #scene = scene()
  readonly #model = new ProducerModel()
  readonly #client: ProducerClient
  readonly #log = new Map<number, Uint8Array>()
  /** The runs in segments, by stream, partition and offset. */
  readonly #sealed = new Map<string, StreamRange>()
  /** For each message of a feed, its place in its batch. */
  readonly #fed = new Map<string, string>()
  readonly #queues = new Map<number, string>()
  readonly #delivered: Record<string, string[]> = { q: [], 'p.early': [], 'p.late': [], 'b.late': [] }
  #acks: SettleItem[] = []

  constructor(random: Chooser) {
    this.#random = random
    const { world, client } = this.#scene
    client.control({ type: 'declareStream', stream: 'copy', retention: {}, bind: ['p', 'c'] })
    for (const stream of ['p', 'c', 'b']) {
      const isCompacted = stream === 'c'
      const settings = { retention: {}, bind: [stream], segmentBytes: 16_384, compacted: isCompacted }
      client.control({ type: 'declareStream', stream, ...settings })
      if (stream === 'b') this.#model.unbound.add(stream)
      else client.queue('q', stream)
      this.#model.streams.set(stream, { isCompacted, config: '', partitions: [{ first: 0, messages: [] }] })
    }
    for (const queue of ['p.early', 'p.late']) client.control({ type: 'declareGroup', stream: 'p', queue })
    for (const queue of ['q', 'p.early']) this.#consume(queue)
    this.#client = new ProducerClient(
      random,
      world.machine,
      world.open({ isLocal: true }).session,
      ['p', 'c', 'b'],
      false,
    )
  }

  step(elapsedMs: number): void {
    this.#apply(elapsedMs, this.#client.draw())
    if (this.#random.chance(0.01)) this.#bindLate()
    if (this.#random.chance(0.01)) this.#addLateGroup()
    this.#feed()
  }

  #bindLate(): void {
    this.#control({ type: 'bind', queue: 'q', pattern: 'b' })
    this.#control({ type: 'bindStream', stream: 'copy', pattern: 'b' })
    this.#model.unbound.delete('b')
  }

  #addLateGroup(): void {
    if (this.#model.grouped.has('b')) return
    this.#control({ type: 'declareGroup', stream: 'b', queue: 'b.late' })
    this.#model.grouped.add('b')
    this.#consume('b.late')
  }

  #control(command: ControlCommand): void {
    this.#model.begin(this.#scene.world.timeMs)
    const effects = this.#scene.client.control(command)
    expectEqual(codeOf(effects), 'ok')
    this.#follow(effects)
  }

  /** Lets all transactions time out, and expects that everybody has got exactly the committed messages. */
  finish(): void {
    const { machine } = this.#scene.world
    const { streams, routed } = this.#model
    this.#consume('p.late')
    this.#addLateGroup()
    for (const elapsedMs of [limits.transactionMsMax, REPLACED_KEPT_MS + 1000]) {
      do this.#feed()
      while (this.#apply(0, []).some(({ type }) => type === 'deliver') || this.#acks.length > 0)
      this.#apply(elapsedMs, [])
    }
    expectEqual(machine.nextTimerMs()! <= machine.timeMs, false)
    this.#expectDelivered('q', [routed], [])
    for (const group of ['p.early', 'p.late', 'b.late']) {
      const { partitions } = streams.get(group[0]!)!
      const all = partitions.map((each) => each.messages.filter(({ state }) => state === 'committed'))
      this.#expectDelivered(
        group,
        all,
        partitions.flatMap(({ first, messages }) => messages.slice(0, first)),
      )
    }
  }

  #apply(elapsedMs: number, frames: readonly ProducerFrame[]): Effect[] {
    const { world, client } = this.#scene
    world.timeMs += elapsedMs
    const effects = world.apply(...frames, client.settleFrame(...this.#acks.splice(0)))
    this.#model.begin(world.timeMs)
    for (const [number, frame] of frames.entries()) {
      const { code, result } = this.#client.learn(frame, effects)
      const expected = this.#model.apply(frame, world.entries.length, number, result)
      expectEqual([frame, code], [frame, typeof expected === 'string' ? expected : undefined])
      if (typeof expected !== 'string') expectFields(result ?? {}, expected)
      this.seen.add(`${labelOf(frame)} ${code ?? 'ok'}`)
    }
    this.#follow(effects)
    return effects
  }

  #consume(queue: string): void {
    this.#model.begin(this.#scene.world.timeMs)
    const { consumer, effects } = this.#scene.client.consume(queue, 1000, 12 * HOUR_MS)
    this.#queues.set(consumer, queue)
    this.#follow(effects)
  }

  /** Does what the leader does for groups whose cursors are in segments, one run at a time. */
  #feed(): void {
    const { world } = this.#scene
    for (const queue of world.machine.streamGroups.ids()) {
      for (
        let plan = world.machine.streamGroups.planBackfill(queue);
        plan !== undefined;
        plan = world.machine.streamGroups.planBackfill(queue)
      ) {
        const { revision, partition, from, offset, skipped, segment } = plan
        const name = this.#streamOf(segment.name)
        const run = this.#sealed.get(`${name} ${partition} ${offset}`)!
        const isStored = run.envelope.decodedBytes !== undefined
        // Only the leader, which decodes a stored batch, knows the keys of its records.
        const next = isStored ? offset + 1 : run.offset + run.count
        const { key } = this.#model.streams.get(name)!.partitions[partition]!.messages[offset]!
        const isTaken = !isMarker(run) && !isInSpans(skipped, offset)
        const messages = Array.from({ length: next - offset }, (_, position) => {
          const place = { index: run.index, position: run.position + offset - run.offset + position }
          this.#fed.set(textOf({ index: world.entries.length + 1, position }), textOf(place))
          return Uint8Array.of(0, 1)
        })
        const attributes = key === undefined ? {} : { key }
        const fed = { session: 1, sequence: 1, publishedMs: 0, destination: name, attributes, messages }
        const feed = { queue, revision, partition, from, next, missed: offset - from }
        this.seen.add(isTaken ? 'a feed' : isMarker(run) ? 'a sealed marker' : 'a sealed aborted run')
        if (isStored) this.seen.add(isTaken ? 'a fed stored batch' : 'a sealed aborted stored batch')
        this.#model.begin(world.timeMs)
        this.#follow(world.apply({ kind: 'feed', feed, fed: isTaken ? fed : undefined }))
      }
    }
  }

  #follow(effects: readonly Effect[]): void {
    const { machine, entries } = this.#scene.world
    this.#log.set(entries.length, entries.at(-1)!)
    for (const effect of effects) {
      if (effect.type === 'seal') {
        for (let row = 0; row < effect.ranges.ranges; row++) this.#seal(effect.segment.name, effect.ranges.range(row))
      }
      if (effect.type !== 'deliver') continue
      const { consumer, firstDelivery, indexes, positions } = effect
      this.#acks.push({ consumer, firstDelivery, count: indexes.length, outcome: SettleOutcome.accepted, ms: 0 })
      for (const [i, index] of indexes.entries()) {
        const text = this.#expectInLog({ index, position: positions[i]! })
        // No queue may refer to a stored batch, since it would lack the keys.
        expectEqual(messageAt(this.#log.get(index), { index, position: positions[i]! })!.startsWith('stored'), false)
        this.#delivered[this.#queues.get(consumer)!]!.push(this.#fed.get(text) ?? text)
      }
    }
    const checkpoint = machine.checkpoint()
    for (const _ of checkpoint.chunks());
    const references = checkpoint.references()
    for (const [index, entry] of this.#log) {
      if (references.has(index)) this.#log.set(index, compactEntry(entry, references.messages(index)))
      else this.#log.delete(index)
    }
    this.#compare()
  }

  #streamOf(segment: string): string {
    return ['p', 'c', 'b'].find((name) =>
      segment.startsWith(`${this.#scene.world.machine.streams.metadata(name)!.id}-`),
    )!
  }

  #seal(segment: string, run: StreamRange): void {
    for (let i = 0; i < run.count; i++) {
      this.#sealed.set(`${this.#streamOf(segment)} ${segment.split('-')[1]} ${run.offset + i}`, run)
      if (!isMarker(run)) this.#expectInLog({ index: run.index, position: run.position + i })
    }
  }

  #compare(): void {
    const { machine } = this.#scene.world
    const { streams, routed, offsets } = this.#model
    for (const [name, { partitions, isCompacted, config }] of streams) {
      expectFields(machine.streams.metadata(name)!, { partitions: partitions.length, isCompacted, config })
      const read = this.#read(name)
      for (const [number, partition] of partitions.entries()) {
        const { first, messages } = partition
        expectFields(machine.streams.partition(name, number)!.offsets, {
          first,
          stable: stableOf(partition),
          next: messages.length,
        })
        if (name === 'p') this.#compareEnds(number, partition)
        expectEqual(read[number], rowsOf(readable(partition)))
      }
    }
    expectEqual(this.#read('copy'), [routed.map((each, offset) => [offset, textOf(each)])])
    expectEqual(consumerGroupsOf(machine)[0]?.offsets ?? [], [...offsets.values()].sort())
  }

  #compareEnds(number: number, partition: Partition): void {
    const { machine } = this.#scene.world
    const confirmed = partition.messages.slice(partition.first).filter(({ state }) => state === 'committed')
    const after = (messages: Message[]) => (messages.at(-1)?.offset ?? partition.first - 1) + 1
    expectFields(endsOf(machine.streams.info('p')!.partitions[number]!), {
      readableEnd: after(readable(partition)),
      confirmedEnd: Math.max(stableOf(partition), after(confirmed)),
    })
    for (const queue of ['p.early', 'p.late']) {
      const { offsets, unread } = machine.queues.stats(queue)!.group!
      expectEqual(unread![number], confirmed.filter(({ offset }) => offset >= offsets[number]!).length)
    }
  }

  /** What a reader of committed messages gets: offsets and places. */
  #read(name: string): (readonly [number, string])[][] {
    return readAll(this.#scene.world.machine, name).map((messages, partition) =>
      messages.flatMap(([offset, index, position]) => {
        if (index > 0) return [[offset, this.#expectInLog({ index, position })] as const]
        const run = this.#sealed.get(`${name} ${partition} ${offset}`)!
        return isMarker(run)
          ? []
          : [[offset, textOf({ ...run, position: run.position + offset - run.offset })] as const]
      }),
    )
  }

  /** Each key of each list must have come in order. Only trimmed messages may be missing. */
  #expectDelivered(queue: string, lists: readonly Message[][], trimmed: readonly Message[]): void {
    const delivered = this.#delivered[queue]!
    const isDue = (each: Message) => !trimmed.includes(each) || delivered.includes(textOf(each))
    expectEqual(delivered.toSorted(), lists.flat().filter(isDue).map(textOf).sort())
    for (const list of lists) {
      for (const key of new Set(list.map((each) => each.key))) {
        const texts = list.filter((each) => each.key === key && isDue(each)).map(textOf)
        expectEqual(
          delivered.filter((text) => texts.includes(text)),
          texts,
        )
      }
    }
  }

  #expectInLog(place: Place): string {
    const { index } = place
    expectEqual(messageAt(this.#log.get(index), place), messageAt(this.#scene.world.entries[index - 1], place))
    return textOf(place)
  }
}

function messageAt(entry: Uint8Array | undefined, { position }: Place): string | undefined {
  const frame = entry && StoredFrame.find(entry, viewOf(entry), positionFrame(position))
  const row = frame?.rowOf(positionMessage(position))
  if (row !== undefined && frame!.messages.isStoredBatch) return `stored ${frame!.messages.size(0)} ${row}`
  return row === undefined ? undefined : `${frame!.messages.size(row)} ${frame!.messages.keyOf(row)}`
}

function readable(partition: Partition): Message[] {
  return partition.messages.slice(partition.first, stableOf(partition)).filter(({ state }) => state === 'committed')
}

function rowsOf(messages: readonly Message[]): (readonly [number, string])[] {
  return messages.map((each) => [each.offset, textOf(each)])
}
