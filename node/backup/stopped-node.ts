/**
 * Makes a backup from the storage of a stopped node: its checkpoint, with its log applied to it.
 *
 * The whole log is applied, also the entries that this node does not know to be committed. The other nodes may have
 * committed them, and a client may have its confirmation. If they were not committed, applying them is like a late
 * commit.
 */
import { type Clock, decodeMembership, type Entry, EntryType, type SnapshotMark } from '../../raft/index.ts'
import { MeshError } from '../../wire/errors.ts'
import { entryCutter } from '../checkpointing/entry-cutter.ts'
import { readCheckpoint } from '../checkpointing/read-checkpoint.ts'
import {
  isOffloaded,
  isSegmentName,
  Machine,
  PAGE_BYTES,
  type Rewrite,
  type Seal,
  type StreamSegment,
} from '../machine/index.ts'
import type { NodeStorage, StorageOptions } from '../storage/open-storage.ts'
import { encodeEntryBody, encodeHead, encodeInfo, RecordType } from './format.ts'
import { Part } from './part.ts'
import { ReplayedPages } from './replayed-pages.ts'

/** Bytes of entries that are read at a time. */
const READ_BYTES = 4 * 1024 * 1024

export interface StoppedNodeOptions extends Pick<StorageOptions, 'dataDir' | 'group' | 'wallNow'> {
  readonly storage: Pick<NodeStorage, 'checkpoints' | 'streams' | 'wal'>
  readonly clock: Clock
  readonly release: string
  /** Leaves out the pages of offloaded segments. */
  readonly refer?: boolean
  /** Allows a self-contained backup that lacks the evicted segments. */
  readonly acceptLoss?: boolean
}

/** Yields the bytes of the backup. Entries and pages that the storage has lost are left out. */
export async function* backupOfStorage(options: StoppedNodeOptions): AsyncGenerator<Uint8Array, void> {
  const { dataDir, group, release, storage, wallNow } = options
  const { machine, mark, writes } = await replay(options)
  if (mark === undefined) {
    const why = "the node has never joined a cluster, or has lost its data (see 'meshmq repair')"
    throw new MeshError('Precondition', `${dataDir} has nothing to back up: ${why}`)
  }
  const segments = machine.streams.segments()
  const refers = options.refer === true && segments.some(isOffloaded)
  if (!refers && !options.acceptLoss) await refuseEvicted(options, segments)
  const checkpoint = machine.checkpoint()
  const chunks = [...checkpoint.chunks()]
  let part = new Part(0)
  function* flush(): Generator<Uint8Array> {
    if (part.hasCapacity) return
    yield part.bytes
    part = new Part(part.record)
  }
  function add(type: RecordType, body: readonly Uint8Array[]): Generator<Uint8Array> {
    part.add(type, body)
    return flush()
  }
  yield encodeHead(machine.streams.totals.segments > 0, refers)
  yield* add(RecordType.facts, [
    encodeInfo(mark, { chunks: chunks.length, madeAtMs: wallNow(), release, ...(refers && { refers }) }),
  ])
  for (const chunk of chunks) yield* add(RecordType.chunk, [chunk])
  const log = storage.wal.group(group)
  const entries = {
    entry: () => undefined,
    appliedIndex: () => machine.appliedIndex,
    readEntries: (from: number, bytesMax: number) => log.readHeld(from, bytesMax),
  }
  const pages = new ReplayedPages({ clock: options.clock, entries, files: storage.streams }, writes)
  for await (const range of pages.of(segments.filter((each) => !(refers && isOffloaded(each))))) {
    part.addPages(range)
    yield* flush()
  }
  const references = checkpoint.references()
  const cutter = entryCutter([references])
  for (let held = await log.readHeld(0, READ_BYTES); held.length > 0; ) {
    for (const entry of held) {
      if (references.has(entry.index)) yield* add(RecordType.entry, encodeEntryBody(cutter?.cut(entry) ?? entry))
    }
    held = await log.readHeld(held.at(-1)!.index + 1, READ_BYTES)
  }
  part.add(RecordType.end, [])
  yield part.bytes
}

async function refuseEvicted(
  { dataDir, storage }: StoppedNodeOptions,
  segments: readonly StreamSegment[],
): Promise<void> {
  const names = new Set(await storage.streams.names())
  let evicted = 0
  // An install does not complete the file of a segment that has grown and was offloaded meanwhile.
  for (const { name, pages } of segments.filter(isOffloaded))
    if (!names.has(name) || (await storage.streams.size(name)) < pages * PAGE_BYTES) evicted++
  if (evicted > 0)
    throw new MeshError(
      'Precondition',
      `${evicted} segments are in the bucket and not in ${dataDir}: back up with --refer`,
    )
}

/** Returns the names of the segment files that neither the node's checkpoint nor its log needs. */
export async function unusedSegments(source: ReplaySource): Promise<string[]> {
  const names = (await source.storage.streams.names()).filter(isSegmentName)
  if (names.length === 0) return []
  const { checkpointed, writes } = await replay(source)
  const needed = new Set([...checkpointed, ...writes.map(({ segment }) => segment)].map(({ name }) => name))
  return names.filter((name) => !needed.has(name))
}

type ReplaySource = Pick<StoppedNodeOptions, 'group' | 'storage'>

interface Replay {
  readonly machine: Machine
  /** The index, term and membership of the state after the replay. Undefined if the node knows no membership. */
  readonly mark: SnapshotMark | undefined
  /**
   * The stream segments that the node's checkpoint refers to. `writes` come from the log after the checkpoint.
   */
  readonly checkpointed: readonly StreamSegment[]
  readonly writes: readonly (Seal | Rewrite)[]
}

async function replay({ group, storage }: ReplaySource): Promise<Replay> {
  const machine = new Machine(group.id)
  const recovered = await readCheckpoint(storage.checkpoints)
  let { index, term } = recovered?.mark ?? { index: 0, term: 0 }
  let membership: Entry | undefined
  const writes: (Seal | Rewrite)[] = []
  const applyMembership = (entry: Entry) => {
    membership = entry
    const { machineVersion } = decodeMembership(entry.data)
    if (machineVersion !== undefined) machine.raise(machineVersion)
  }
  if (recovered !== undefined) {
    machine.restore(recovered.restored)
    applyMembership(recovered.mark.membership)
  }
  const checkpointed = machine.streams.segments()
  const log = storage.wal.group(group)
  for (
    let read = await log.read(index + 1, READ_BYTES);
    read.length > 0;
    read = await log.read(index + 1, READ_BYTES)
  ) {
    for (const entry of read) {
      const effects = entry.type === EntryType.command ? machine.apply(entry.index, entry.term, entry.data) : []
      for (const effect of effects) if (effect.type === 'seal' || effect.type === 'rewrite') writes.push(effect)
      if (entry.type === EntryType.membership) applyMembership(entry)
      index = entry.index
      term = entry.term
    }
  }
  return { machine, mark: membership && { index, term, membership }, checkpointed, writes }
}
