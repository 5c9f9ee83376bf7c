/** A compacted topic `c` with real records and segment files. A twin of the machine restarts before every entry. */
import { batchOf, GZIP } from '../../../jepsen-lite/workloads/kafka/wire-client.ts'
import { BatchReader } from '../../../node/adapters/kafka/records/batch-reader.ts'
import { recordOf } from '../../../node/adapters/kafka/records/message.ts'
import { KeyCounts } from '../../../node/gateway/reads/compacted/key-counts.ts'
import { CompactedReads } from '../../../node/gateway/reads/compacted/reads.ts'
import { Snapshots } from '../../../node/gateway/reads/compacted/snapshots.ts'
import { PartitionReader } from '../../../node/gateway/reads/partition-reader.ts'
import type { CleanerStep, CleaningView, Effect } from '../../../node/machine/index.ts'
import { ByteWriter } from '../../../node/record-batches/bytes.ts'
import { writeMessage } from '../../../node/record-batches/message.ts'
import { BodyReader, type EntrySource } from '../../../node/replica/body-reader.ts'
import { gapIndexSteps } from '../../../node/streams/cleaning/gap-scan.ts'
import { migrationSteps } from '../../../node/streams/cleaning/migration.ts'
import { Pass } from '../../../node/streams/cleaning/pass.ts'
import { cleanerSettingsOf, dueWork } from '../../../node/streams/cleaning/schedule.ts'
import type { BatchProducer } from '../../../wire/frames/batch.ts'
import type { PartitionPage } from '../../../wire/frames/partition-page.ts'
import { PublishFrameBuilder } from '../../../wire/frames/publish.ts'
import { MACHINE_VERSION } from '../../../wire/machine-version.ts'
import { brokenInvariants } from '../../machine/invariants/invariants.ts'
import { DELETION } from '../../machine/kafka/producers/client.ts'
import { offsetOf, producerScene } from '../../machine/kafka/producers/scene.ts'
import { restart } from '../../machine/random/restarts.ts'
import { bytesOf } from '../../machine/support/checkpoints.ts'
import { entryOf } from '../../machine/support/frames.ts'
import { toVersion5 } from '../../machine/support/version-5.ts'
import { codeOf } from '../../machine/support/world.ts'
import { NodeClock } from '../../simulation/node-clock.ts'
import { expectEqual } from '../../support/equal.ts'
import { Replicas } from './replicas.ts'

export const PROMPT = { 'segment.ms': '0', 'min.cleanable.dirty.ratio': '0' }

export interface Row {
  readonly offset: number
  readonly key: string | null
  readonly value: string | null
}

class Restarting extends Replicas {
  override applyBytes(entry: Uint8Array): Effect[] {
    const twin = restart(bytesOf(this.machine.checkpoint())).machine
    const effects = super.applyBytes(entry)
    twin.apply(this.entries.length, 1, entry)
    expectEqual([twin.stateHash(), this.machine.inspect(brokenInvariants)], [this.machine.stateHash(), []])
    return effects
  }
}

export function compactedTopic(
  configs: Record<string, string> = PROMPT,
  { version = MACHINE_VERSION, nodes = 1, hasTwin = true, countBytesMax = 2 ** 20, gapBlocksMax = 1_000 } = {},
) {
  const world = new (hasTwin ? Restarting : Replicas)({ version, nodes })
  const { machine } = world
  const { client, declare, transactional } = producerScene({}, world, version)
  client.control({ type: 'deleteStream', stream: 's' })
  declare('c', { compacted: true, segmentBytes: 16_384, config: JSON.stringify(configs) })
  const writer = world.open({ isLocal: true })
  const clock = new NodeClock(world.scheduler, 0, 1)
  const entries: EntrySource = {
    entry: (index) => world.entry(index),
    appliedIndex: () => machine.appliedIndex,
    readEntries: async () => [],
    recover() {},
  }
  const bodies = new BodyReader(entries, (error) => world.failures.push(error))
  const options = {
    replica: { machine, isAlone: true },
    bodies,
    clock,
    segments: () => world.nodes[0]!.segments.reader,
  }
  const reader = new PartitionReader(options)
  const reads = new CompactedReads(options, reader, new Snapshots(clock, reader, 3))
  const keyCounts = new KeyCounts(options, reader, countBytesMax)
  const streamId = machine.streams.metadata('c')!.id
  const offsets = () => machine.streams.partition('c', 0)!.offsets

  async function* stepsOf(view: CleaningView, most: number): AsyncGenerator<CleanerStep> {
    if (!view.cleaning.isActive)
      return yield* gapIndexSteps({ clock, reader: options.segments() }, view, {
        lengthsMax: most,
        blocksMax: gapBlocksMax,
      })
    if (view.partition.unmigrated !== undefined) return yield* migrationSteps(view, entries, most)
    const { closeAt, pass } = dueWork(view, cleanerSettingsOf(view.stream.config), world.timeMs)
    if (closeAt !== undefined) yield { type: 'closeSegment', end: closeAt }
    if (pass !== undefined) yield* new Pass({ clock, reader: options.segments() }, view, pass, most).steps()
  }

  return {
    world,
    client,
    transactional,
    offsets,
    reader,
    /** Returns the number of keys in the SDK's statistics, or why it is not known. */
    async count(waitMs?: number) {
      const { uncounted, partitions } = await world.run(() => keyCounts.counted(machine.streams.info('c')!, waitMs))
      return uncounted ?? partitions[0]!.count
    },
    configure(given: Record<string, string>, compacted = true, retention = {}): string {
      const change = { compacted, config: JSON.stringify(given), formerConfig: machine.streams.metadata('c')!.config }
      return codeOf(client.control({ type: 'configureStream', stream: 'c', retention, ...change }))
    },
    /** Returns the first offset, or the code of the rejection. */
    write(
      rows: readonly Omit<Row, 'offset'>[],
      {
        form = 'messages',
        producer = undefined as BatchProducer | undefined,
        from = writer,
        timestampMs = 5,
        compression = GZIP,
      } = {},
    ) {
      const batch = new BatchReader(
        batchOf(
          rows.map((row) => ({ ...row, timestamp: timestampMs })),
          form === 'gzip' ? compression : {},
        ),
        2 ** 20,
      )
      const stored = form === 'messages' ? undefined : batch.toStored()!
      const frame = new PublishFrameBuilder({
        partition: 0,
        timestampMs,
        producer,
        ...(stored && { stored: { count: rows.length, decodedBytes: stored.decodedBytes } }),
      })
      if (stored !== undefined) frame.add('c', stored.bytes)
      for (const record of stored === undefined ? batch.records(false) : []) {
        const out = new ByteWriter()
        const key = writeMessage(out, record)
        frame.add(
          'c',
          out.written,
          key === undefined ? undefined : { key, keyWrite: record.value ? undefined : DELETION },
        )
      }
      const { session, epoch, sequence } = from
      from.sequence += rows.length
      const bytes = frame.finish({ group: 0, session, epoch, sequence, seen: sequence - 1 })
      return offsetOf(
        world.applyBytes(entryOf(world.timeMs, [machine.version > 5 ? bytes : toVersion5(bytes)!], world.clockMs)),
      )
    },
    /**
     * Does the work that is due, with up to `most` keys or rows at a time, and returns the commands that took effect.
     * `meanwhile` runs between the planning of each command and its entry. If it returns false, the leader is lost.
     */
    async clean(most = 1_000, meanwhile = async (_step: CleanerStep) => true): Promise<string[]> {
      const [view] = machine.streams.cleanable()
      const done: string[] = []
      if (view === undefined) return done
      const steps = stepsOf(view, most)
      for (let { revision } = view.cleaning; ; revision += 100) {
        const { value: step } = await world.run(() => steps.next())
        if (step === undefined || !(await meanwhile(step))) return done
        world.node({ ...step, stream: 'c', streamId, partition: 0, revision, nextRevision: revision + 100 })
        if (view.cleaning.revision !== revision + 100) return done
        done.push(step.type)
      }
    },
    /** Reads the committed records, as Kafka's Fetch does. */
    async fetch(from = offsets().first, bytesMax = 100_000): Promise<Row[]> {
      const rows: Row[] = []
      for (let offset = from, end = offsets().stable; offset < end;) {
        const page = await world.run(() =>
          reader.read({ stream: 'c', streamId, partition: 0, offset, end, bytesMax, withAborted: false }),
        )
        offset = collect(page, rows)!
      }
      return rows
    },
    /** Reads from `first`, as the SDK does. Returns undefined if the reader is told that it has missed deletions. */
    async snapshot(betweenPages = async () => {}): Promise<Row[] | undefined> {
      const opening = { identity: machine.streams.info('c')!.identity, snapshotAt: [offsets().stable], waitMs: 0 }
      const rows: Row[] = []
      for (let offset = 0; ; await betweenPages()) {
        const cursor = { ...opening, offsets: [offset] }
        const plan = () => machine.streams.planRead('c', cursor, 100_000, 1_000)!
        if (plan().isIncomplete) return undefined
        const page = await world.run(() => reads.read('c', cursor, plan))
        offset = collect(page, rows) ?? offset
        if (page.isAtEnd) return rows
      }
    },
  }
}

/** Adds the page's records to `rows`, and returns the offset after the page. */
function collect({ messages, ranges, lost }: PartitionPage, rows: Row[]): number | undefined {
  const textOf = (bytes: Uint8Array | null) => bytes && Buffer.from(bytes).toString('latin1')
  const offsets = ranges.flatMap(([, first, count]) => Array.from({ length: count }, (_, i) => first + i))
  expectEqual([offsets.length, lost], [messages.length, undefined])
  for (const [i, { key, value }] of messages.map(recordOf).entries())
    rows.push({ offset: offsets[i]!, key: textOf(key), value: textOf(value) })
  return ranges.map(([, first, count]) => first + count).at(-1)
}
