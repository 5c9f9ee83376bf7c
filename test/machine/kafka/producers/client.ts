/** A session that sends random batches and commands of producers. It learns from its outcomes, so most are valid. */
import type { Effect, Machine } from '../../../../node/machine/index.ts'
import { type BatchHeader, SEQUENCE_END } from '../../../../wire/frames/batch.ts'
import type { ControlCommand, NamedProducer } from '../../../../wire/frames/control.ts'
import type { OutcomeNotice } from '../../../../wire/frames/session.ts'
import { keyWriteOf } from '../../../../wire/model/stream.ts'
import type { ProducerCommand } from '../../model/state.ts'
import { type Chooser, type Fields, withoutUndefined } from '../../random/draws.ts'
import { drawRetention } from '../../random/streams.ts'
import type { TestFrame } from '../../support/frames.ts'

export type BatchFrame = Extract<TestFrame, { kind: 'publish' | 'refused' }> & { readonly batch: BatchHeader }
export type ProducerFrame = BatchFrame | Extract<TestFrame, { kind: 'control' }>

/** No random log names this node. */
export const BOOT = { node: 'n4', bootId: 1 }
/** A repeated nonce opens no further session. */
export function opening(nonce: number, user?: string): TestFrame {
  const session = { connection: 1, name: 'p', leaseMs: 1000, detachGraceMs: 0, isLocal: true, ...(user && { user }) }
  return { kind: 'node', command: { type: 'openSession', nonce, ...session, ...BOOT } }
}
/** The name under which the tests count the outcomes of such a frame. */
export function labelOf(frame: ProducerFrame): string {
  return frame.kind === 'control' ? frame.command.type : frame.batch.stored ? 'stored batch' : 'batch'
}

export const OPENING = opening(1)
export const DELETION = keyWriteOf({ expected: undefined, kind: 'delete' })
const UNKNOWN_PRODUCER = Number.MAX_SAFE_INTEGER

interface Known extends NamedProducer {
  partitions: (readonly [string, number])[]
  group: string | undefined
}

type Rows = { readonly [T in ProducerCommand['type']]: () => Fields<Extract<ProducerCommand, { type: T }>> }

export class ProducerClient {
  readonly #random: Chooser
  readonly #machine: Machine
  readonly #session: number
  readonly #streams: readonly string[]
  /** It also creates streams, and changes their retention and compaction. */
  readonly #changesStreams: boolean
  /** By name, or by id. One of them never came from the cluster. */
  readonly #producers = new Map<string | number, Known>([
    [0, { name: '', producer: UNKNOWN_PRODUCER, epoch: 0, partitions: [], group: undefined }],
  ])
  readonly #sequences = new Map<string, number>()
  readonly #sent: BatchFrame[] = []
  #sequence = 1
  #lastEnd: NamedProducer | undefined

  constructor(random: Chooser, machine: Machine, session: number, streams: readonly string[], changesStreams: boolean) {
    this.#random = random
    this.#machine = machine
    this.#session = session
    this.#streams = streams
    this.#changesStreams = changesStreams
  }

  /** The frames of one entry. */
  draw(): ProducerFrame[] {
    const seen = this.#sequence - 1
    return Array.from({ length: this.#random.oneOf(1, 1, 1, 2, 3) }, () => {
      const stamp = { session: this.#session, epoch: this.#session, sequence: this.#sequence, seen }
      const frame: ProducerFrame = this.#random.chance(0.5)
        ? { ...this.#batch(), ...stamp }
        : { kind: 'control', command: this.#command(), ...stamp }
      this.#sequence += frame.kind === 'control' ? 1 : frame.topics.length
      return frame
    })
  }

  /** Returns the outcome of the frame. */
  learn(frame: ProducerFrame, effects: readonly Effect[]): OutcomeNotice {
    const outcome = effects
      .flatMap((effect) => (effect.type === 'outcome' && effect.to.session === this.#session ? [effect.outcome] : []))
      .find(({ sequence }) => sequence === frame.sequence)!
    if (outcome.code !== undefined) return outcome
    if (frame.kind === 'control') this.#learnCommand(frame.command, outcome)
    else if (frame.batch.producer !== undefined) {
      const { id, epoch, sequence } = frame.batch.producer
      const key = [id, epoch, frame.topics[0], frame.batch.partition].join()
      if (sequence === (this.#sequences.get(key) ?? sequence))
        this.#sequences.set(key, (sequence + frame.topics.length) % SEQUENCE_END)
      this.#sent.push(frame)
      const known = [...this.#producers.values()].find((each) => each.producer === id && each.name !== '')
      if (frame.batch.producer.addsPartition) known?.partitions.push([frame.topics[0]!, frame.batch.partition])
    }
    return outcome
  }

  #learnCommand(command: ControlCommand, { result }: OutcomeNotice): void {
    if (command.type === 'initProducer') {
      const { producer, epoch } = result as { producer: number; epoch: number }
      const known = { name: command.name ?? '', producer, epoch, partitions: [], group: undefined }
      this.#producers.set(command.name ?? 1, known)
    } else if (command.type === 'addToTransaction') {
      const known = this.#producers.get(command.name)!
      known.partitions.push(...(command.partitions ?? []))
      known.group = command.group ?? known.group
    } else if (command.type === 'endTransaction') {
      Object.assign(this.#producers.get(command.name)!, { partitions: [], group: undefined }, result)
      this.#lastEnd = command
    }
  }

  #batch(): Omit<BatchFrame, 'session' | 'epoch' | 'sequence' | 'seen'> {
    const random = this.#random
    const repeated = random.maybe(0.15, ...this.#sent.slice(-12))
    if (repeated !== undefined) return repeated
    const known =
      this.#known(({ partitions }) => partitions.length > 0) ?? random.maybe(0.8, ...this.#producers.values())
    const [stream, partition] = random.maybe(0.95, ...(known?.partitions ?? [])) ?? this.#partition()
    const epoch = Math.max(0, (known?.epoch ?? 0) + (random.maybe(0.06, -1, 1) ?? 0))
    const first = known?.producer === UNKNOWN_PRODUCER && epoch === 0 ? SEQUENCE_END - 3 : 0
    const next = this.#sequences.get([known?.producer, epoch, stream, partition].join()) ?? first
    const producer = known && {
      id: known.producer,
      epoch,
      sequence: (next + (random.maybe(0.06, 1, 4) ?? 0)) % SEQUENCE_END,
      isTransactional: (known.name !== '') !== random.chance(0.04),
      addsPartition: random.maybe(0.4, true),
      order: random.maybe(0.4, 'oldest' as const, 'later' as const),
    }
    const topics = Array<string>(random.oneOf(1, 1, 2, 3, 5, 20)).fill(stream)
    const hasKeys = random.chance(0.6)
    // Like an adapter whose replica lags, it sometimes sends a stored batch that the stream does not accept.
    const isStored = random.chance(
      this.#machine.streams.partition(stream, partition)?.acceptsStoredBatches ? 0.7 : 0.05,
    )
    const stored = { count: topics.length, decodedBytes: random.oneOf(0, 100, 50_000) }
    return {
      kind: random.chance(0.04) ? 'refused' : 'publish',
      batch: {
        partition,
        timestampMs: random.maybe(0.6, 0, 77, 1_700_000_000_300, 2 ** 53 - 1),
        producer,
        ...(isStored && { stored }),
      },
      topics,
      sizes: topics.map(() => 2 + random.below(random.oneOf(50, 50, 1500))),
      attributes: topics.map(() =>
        withoutUndefined({
          key: hasKeys ? random.oneOf('k', 'k', 'l', 'm') : undefined,
          keyWrite: random.maybe(0.15, DELETION),
        }),
      ),
    }
  }

  #command(): ControlCommand {
    const random = this.#random
    const stream = random.pick(this.#streams)
    if (this.#changesStreams && this.#machine.streams.metadata(stream) === undefined) {
      const settings = { compacted: random.chance(0.5), partitions: random.oneOf(1, 2), segmentBytes: 16_384 }
      return { type: 'declareStream', stream, retention: {}, bind: [stream], ...settings }
    }
    const rows = this.#rows(stream)
    const weights = { addToTransaction: 5, endTransaction: 3, commitInTransaction: 2, growStream: 0.3, trimStream: 0.4 }
    const isNew = !this.#producers.has('a')
    const type = isNew
      ? 'initProducer'
      : random.rowOf(rows, { ...weights, initProducer: 1.5, abortTransaction: 0.5, configureStream: 0.6 })
    return withoutUndefined({ type, ...rows[type]() })
  }

  #rows(stream: string): Rows {
    const random = this.#random
    const outline = this.#machine.streams.metadata(stream)!
    const groups = ['g', ...[...this.#machine.consumerGroups.all()].map(({ name }) => name)]
    const named = (known = this.#known(({ name }) => name !== '', 1)!): NamedProducer => ({
      name: known.name,
      producer: known.producer + Number(random.chance(0.02)),
      epoch: known.epoch - Number(random.chance(0.03)),
    })
    return {
      initProducer: () => {
        const name = random.maybe(0.85, 'a', 'b', 'c')
        const former = random.maybe(0.3, this.#producers.get(name ?? ''))
        const epoch = former && former.epoch - Number(random.chance(0.4))
        return { name, timeoutMs: random.oneOf(300, 5000, 900_000, 900_000), producer: former?.producer, epoch }
      },
      addToTransaction: () => ({
        ...named(),
        partitions: random.maybe(0.9, [this.#partition()], [this.#partition(), this.#partition()]),
        group: random.maybe(0.4, ...groups),
      }),
      commitInTransaction: () => {
        const known = this.#known(({ group }) => group !== undefined)
        const [of, partition] = this.#partition()
        const metadata = random.oneOf('', 'm', 'm'.repeat(300))
        const offsets = [{ stream: of, partition, offset: random.below(99), metadata }]
        return { ...named(known), group: known?.group ?? 'g', member: '', instance: undefined, generation: -1, offsets }
      },
      endTransaction: () => ({
        ...named(this.#known(({ partitions }) => partitions.length > 0)),
        ...random.maybe(0.2, this.#lastEnd),
        commit: random.chance(0.6),
        raisesEpoch: random.maybe(0.5, true),
      }),
      abortTransaction: () => named(),
      configureStream: () => ({
        stream,
        retention: this.#changesStreams ? drawRetention(random) : {},
        compacted: outline.isCompacted !== (this.#changesStreams && random.chance(0.3)),
        config: random.oneOf('', 'a=1', 'b=2'),
        offload: this.#changesStreams ? random.maybe(0.3, true, false) : undefined,
        defaults: random.maybe(0.5, { protocol: 'kafka', names: ['ageMs'] as const }),
        formerConfig: random.maybe(0.15, 'other') ?? outline.config,
        validateOnly: random.maybe(0.15, true, false),
      }),
      growStream: () => ({ stream, partitions: random.oneOf(2, 3), validateOnly: random.maybe(0.15, true, false) }),
      trimStream: () => {
        const partition = random.below(2)
        const next = this.#machine.streams.partition(stream, partition)?.offsets.next ?? 0
        return { stream, partition, offset: random.maybe(0.85, random.below(next + 2)) }
      },
    }
  }

  #known(fits: (known: Known) => boolean, probability = 0.75): Known | undefined {
    return this.#random.maybe(probability, ...[...this.#producers.values()].filter(fits))
  }

  /** Mostly one that exists. */
  #partition(): [stream: string, partition: number] {
    const stream = this.#random.pick(this.#streams)
    const partitions = this.#machine.streams.metadata(stream)?.partitions ?? 1
    return [stream, this.#random.chance(0.03) ? partitions : this.#random.below(partitions)]
  }
}
