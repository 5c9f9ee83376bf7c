/**
 * One machine with a stream `s`, and the segment files of several nodes that have applied its entries. The nodes run on
 * simulated time and disks, and ask each other for pages and entries.
 */
import type { Logger } from '../../../node/logging/logger.ts'
import { type Effect, type Envelope, PAGE_BYTES, type Seal, type StreamSegment } from '../../../node/machine/index.ts'
import * as codec from '../../../node/peers/fetch-codec.ts'
import { StreamFiles } from '../../../node/storage/stream-files.ts'
import type { Origin } from '../../../node/streams/record.ts'
import { StreamSegments } from '../../../node/streams/segments.ts'
import { type Entry, EntryType, type Membership } from '../../../raft/index.ts'
import { PublishFrameBuilder } from '../../../wire/frames/publish.ts'
import { MACHINE_VERSION } from '../../../wire/machine-version.ts'
import type { MessageAttributes } from '../../../wire/message/attributes.ts'
import type { RetentionLimits } from '../../../wire/model/stream.ts'
import { entryOf } from '../../machine/support/frames.ts'
import { type Client, codeOf, World } from '../../machine/support/world.ts'
import { NodeClock } from '../../simulation/node-clock.ts'
import { Scheduler } from '../../simulation/scheduler.ts'
import { SimulatedFiles } from '../../simulation/simulated-files.ts'
import { Random } from '../../support/random.ts'

export interface Published extends MessageAttributes {
  readonly destination?: string
  readonly size: number
}

export interface Setup {
  readonly nodes?: number
  readonly partitions?: number
  readonly segmentBytes?: number
  readonly retention?: RetentionLimits
  readonly version?: number
}

/** A message of a segment, or an offset that the reader reports as lost. */
export interface Read extends Partial<Envelope>, Partial<Origin> {
  readonly offset: number
  readonly body: string | undefined
  readonly wallMs?: number
}

/** The message with this sequence, as text. Any shift or mix of bytes changes it. */
export function bodyOf(sequence: number, size: number): string {
  let text = ''
  for (let i = 0; text.length < size; i++) text += `${sequence}:${i} `
  return text.slice(0, size)
}

export class Replicas extends World {
  readonly scheduler = new Scheduler()
  readonly nodes: Replica[]
  readonly client: Client
  readonly seals: Seal[] = []
  /** The fatal errors of all nodes. */
  readonly failures: unknown[] = []

  constructor({
    nodes = 1,
    partitions = 1,
    segmentBytes = 16_384,
    retention = {},
    version = MACHINE_VERSION,
  }: Setup = {}) {
    super()
    this.nodes = Array.from({ length: nodes }, (_, i) => new Replica(`n${i + 1}`, this))
    this.machine.raise(version)
    this.client = this.open()
    const command = { type: 'declareStream', stream: 's', retention, partitions, segmentBytes, bind: ['#'] } as const
    if (codeOf(this.client.control(command)) !== 'ok') throw new Error('the stream was not declared')
  }

  override applyBytes(entry: Uint8Array): Effect[] {
    const effects = super.applyBytes(entry)
    for (const effect of effects) {
      if (effect.type === 'rewrite') for (const { segments } of this.nodes) segments.rewrite(effect)
      if (effect.type !== 'seal') continue
      this.seals.push(effect)
      for (const { segments } of this.nodes) segments.seal(effect)
    }
    return effects
  }

  /** Applies an entry with one frame for each list. Returns the entry's index. */
  publish(...lists: (readonly Published[])[]): number {
    const { client } = this
    const frames = lists.map((messages) => {
      const { session, epoch, sequence } = client
      const builder = new PublishFrameBuilder()
      for (const { destination = 't', size, ...attributes } of messages) {
        builder.add(destination, Buffer.from(bodyOf(client.sequence++, size)), attributes)
      }
      return builder.finish({ group: 0, session, epoch, sequence, seen: 0 })
    })
    this.applyBytes(entryOf(this.timeMs, frames, this.clockMs))
    return this.entries.length
  }

  /** Publishes each message in an entry of its own, a millisecond after the one before. */
  publishEach(sizes: readonly number[]): void {
    for (const size of sizes) {
      this.timeMs++
      this.publish([{ size }])
    }
  }

  entry(index: number): Entry {
    return { index, term: 1, type: EntryType.command, data: this.entries[index - 1]! }
  }

  /** Lets simulated time pass. */
  async pass(ms: number, until?: () => boolean): Promise<void> {
    // This event lets the promises run that the test has just resolved.
    this.scheduler.after(0, () => {})
    await this.scheduler.runUntil(this.scheduler.now() + ms, () => {}, until)
    if (this.failures.length > 0) throw this.failures[0]
  }

  /** Lets simulated time pass until the promise is settled. */
  async run<T>(start: () => Promise<T>): Promise<T> {
    let promise: Promise<T> | undefined
    let isSettled = false
    const settle = () => {
      isSettled = true
    }
    this.scheduler.after(0, () => {
      promise = start()
      promise.then(settle, settle)
    })
    await this.pass(60_000, () => isSettled)
    if (!isSettled) throw new Error('the promise is never settled')
    return promise!
  }

  /** Resolves when the sealers are idle. */
  async sealed(): Promise<void> {
    const holds = this.nodes.map(({ segments }) => segments.hold())
    await this.pass(60_000, () => holds.every(({ isWritten }) => isWritten()))
    for (const { release } of holds) release()
  }
}

export class Replica {
  readonly id: string
  readonly disk: SimulatedFiles
  /** The indexes of the entries that the node's log has lost. */
  readonly lacks = new Set<number>()
  /** The entries that its log returns in place of the right ones. */
  readonly replaced = new Map<number, Entry>()
  /** The errors that the node has logged. */
  readonly errors: string[] = []
  /** The segments of the node's checkpoints. */
  pinned: readonly StreamSegment[] = []
  isConnected = true
  /** How often the sealer has reported progress. */
  resumes = 0
  segments: StreamSegments
  readonly #world: Replicas

  constructor(id: string, world: Replicas) {
    this.id = id
    this.#world = world
    const schedule = (ms: number, callback: () => void) => void world.scheduler.after(ms, callback)
    this.disk = new SimulatedFiles({ schedule, random: new Random(1) })
    this.segments = this.#open()
  }

  get names(): string[] {
    return this.disk.paths('/streams').map((path) => path.slice('/streams/'.length))
  }

  /** Changing these bytes changes the file. */
  file({ name }: StreamSegment): Uint8Array {
    return this.disk.contents(`/streams/${name}`)
  }

  corrupt(segment: StreamSegment, page: number): void {
    this.file(segment)[page * PAGE_BYTES + 100]! ^= 1
  }

  /** A new process, whose checkpoint has the machine's state. */
  restart(): void {
    this.segments.stop()
    this.segments = this.#open()
    this.segments.start()
  }

  /** Reads the segment from this offset to its end. */
  read(segment: StreamSegment, from = segment.first, bytesMax = 1 << 20, countMax = Infinity): Promise<Read[]> {
    return this.#world.run(async () => {
      const all: Read[] = []
      for (let offset = from; offset < segment.next;) {
        const read = await this.segments.reader.read(segment, offset, bytesMax, countMax)
        const before = offset
        if ('lostUntil' in read) while (offset < read.lostUntil) all.push({ offset: offset++, body: undefined })
        for (const { messages, envelope, count, ...run } of 'ranges' in read ? read.ranges : []) {
          const { session, publishedMs, wallMs } = run
          for (let i = offset - run.offset; i < count; i++) {
            const [body, sequence] = [Buffer.from(messages![i]!).toString(), run.sequence + i]
            all.push({ offset: offset++, body, session, sequence, publishedMs, wallMs, ...envelope })
          }
        }
        if (offset === before) throw new Error(`the read of offset ${offset} makes no progress`)
      }
      return all
    })
  }

  #held(indexes: readonly number[]): Entry[] {
    const held = indexes.filter((index) => index <= this.#world.entries.length && !this.lacks.has(index))
    return held.map((index) => this.replaced.get(index) ?? this.#world.entry(index))
  }

  async #answer(query: codec.FetchQuery): Promise<codec.FetchAnswer> {
    if (query.what !== 'entries') return this.segments.answer(query as codec.PagesQuery)
    return { what: 'entries', covered: query.indexes.length, entries: this.#held(query.indexes) }
  }

  #open(): StreamSegments {
    const world = this.#world
    const error = (message: string) => void this.errors.push(message)
    const logger: Logger = { debug() {}, info() {}, warn() {}, error }
    const nodeOf = (id: string) => world.nodes.find((node) => node.id === id)!
    return new StreamSegments({
      peerTimeoutMs: 1_000,
      own: this.id,
      clock: new NodeClock(world.scheduler, 0, 1),
      logger,
      random: () => 0.5,
      files: new StreamFiles(this.disk, '/streams'),
      machine: world.machine,
      membership: (): Membership => ({
        clusterId: 'c',
        voters: world.nodes.map(({ id }) => ({ id, incarnation: id })),
        votersOutgoing: [],
        learners: [],
      }),
      log: { verify: async () => undefined },
      entries: {
        entry: () => undefined,
        appliedIndex: () => world.machine.appliedIndex,
        readEntries: async (from) => this.#held([from, from + 1, from + 2]),
      },
      isConnected: (peer) => this.isConnected && nodeOf(peer).isConnected,
      request: async (peer, query) => {
        const received = codec.decodeFetchRequest(codec.encodeFetchRequest({ id: 1, query }))
        const answer = await nodeOf(peer).#answer(received.query)
        return codec.decodeFetchResponse(Buffer.concat(codec.encodeFetchResponse({ id: 1, answer }))).answer
      },
      pinned: () => this.pinned,
      backedUp: () => [],
      hasSpace: async (bytes) => this.disk.free >= bytes,
      onStallEnded: () => {},
      isInstalling: () => false,
      hasCaughtUp: () => true,
      verifyObject: async () => new Error('these replicas have no bucket'),
      remote: () => {
        throw new Error('these replicas have no bucket')
      },
      onProgress: () => void this.resumes++,
      onFatal: (failure) => void world.failures.push(failure),
    })
  }
}
