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
import { isSegmentName, Machine, PAGE_BYTES, type Seal, type StreamSegment } from '../machine/index.ts'
import type { NodeStorage, StorageOptions } from '../storage/open-storage.ts'
import { checkPages, type PageRange, rangesOf } from '../streams/page.ts'
import { sealPages } from '../streams/seal-pages.ts'
import { encodeEntryBody, encodeHead, encodeInfo, RecordType } from './format.ts'
import { Part, RECORD_PAGES_MAX } from './part.ts'

/** Bytes of entries that are read at a time. */
const READ_BYTES = 4 * 1024 * 1024

export interface StoppedNodeOptions extends Pick<StorageOptions, 'dataDir' | 'group' | 'wallNow'> {
  readonly storage: Pick<NodeStorage, 'checkpoints' | 'streams' | 'wal'>
  readonly clock: Clock
  readonly release: string
}

/** Yields the bytes of the backup. Entries and pages that the storage has lost are left out. */
export async function* backupOfStorage(options: StoppedNodeOptions): AsyncGenerator<Uint8Array, void> {
  const { dataDir, group, release, storage, wallNow } = options
  const { machine, mark, seals } = await replay(options)
  if (mark === undefined) {
    const why = "the node has never joined a cluster, or has lost its data (see 'meshmq repair')"
    throw new MeshError('Precondition', `${dataDir} has nothing to back up: ${why}`)
  }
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
  yield encodeHead(machine.streams.totals.segments > 0)
  yield* add(RecordType.facts, [encodeInfo(mark, { chunks: chunks.length, madeAtMs: wallNow(), release })])
  for (const chunk of chunks) yield* add(RecordType.chunk, [chunk])
  for await (const range of pagesOf(options, machine, seals)) {
    part.addPages(range)
    yield* flush()
  }
  const references = checkpoint.references()
  const cutter = entryCutter([references])
  const log = storage.wal.group(group)
  for (let held = await log.readHeld(0, READ_BYTES); held.length > 0; ) {
    for (const entry of held) {
      if (references.has(entry.index)) yield* add(RecordType.entry, encodeEntryBody(cutter?.cut(entry) ?? entry))
    }
    held = await log.readHeld(held.at(-1)!.index + 1, READ_BYTES)
  }
  part.add(RecordType.end, [])
  yield part.bytes
}

/**
 * Yields the pages of all segments. The pages that the node's checkpoint covers are read from the segment files. Later
 * pages are rebuilt from the log, or read from the files if their messages are missing from the log.
 */
async function* pagesOf(
  options: StoppedNodeOptions,
  machine: Machine,
  all: readonly Seal[],
): AsyncGenerator<PageRange> {
  const { clock, group, storage } = options
  const inFiles = new Map(machine.streams.segments().map(({ name, pages }) => [name, pages]))
  const seals = all.filter(({ segment }) => inFiles.has(segment.name))
  for (const { before } of seals.toReversed()) inFiles.set(before.name, before.pages)
  async function* fromFile(name: string, first: number, end: number): AsyncGenerator<PageRange> {
    for (let page = first; page < end; page += RECORD_PAGES_MAX) {
      const count = Math.min(RECORD_PAGES_MAX, end - page)
      const bytes = await storage.streams.read(name, page * PAGE_BYTES, count * PAGE_BYTES)
      yield* rangesOf(name, page, bytes, checkPages(name, page, count, bytes))
    }
  }
  for (const [name, pages] of inFiles) yield* fromFile(name, 0, pages)
  const log = storage.wal.group(group)
  const entries = {
    entry: () => undefined,
    appliedIndex: () => machine.appliedIndex,
    readEntries: (from: number, bytesMax: number) => log.readHeld(from, bytesMax),
  }
  // Another node may have the messages that are missing on this one, so the backup must not mark them as lost.
  for await (const range of sealPages(seals, { clock, entries, files: storage.streams, isAlone: () => false })) {
    if (range.bytes === undefined) yield* fromFile(range.name, range.page, range.page + range.count)
    else yield range
  }
}

/** Returns the names of the segment files that neither the node's checkpoint nor its log needs. */
export async function unusedSegments(source: ReplaySource): Promise<string[]> {
  const names = (await source.storage.streams.names()).filter(isSegmentName)
  if (names.length === 0) return []
  const { checkpointed, seals } = await replay(source)
  const needed = new Set([...checkpointed, ...seals.map(({ segment }) => segment)].map(({ name }) => name))
  return names.filter((name) => !needed.has(name))
}

type ReplaySource = Pick<StoppedNodeOptions, 'group' | 'storage'>

interface Replay {
  readonly machine: Machine
  /** The index, term and membership of the state after the replay. Undefined if the node knows no membership. */
  readonly mark: SnapshotMark | undefined
  /**
   * The stream segments that the node's checkpoint refers to. `seals` has the seals from the log after the checkpoint.
   */
  readonly checkpointed: readonly StreamSegment[]
  readonly seals: readonly Seal[]
}

async function replay({ group, storage }: ReplaySource): Promise<Replay> {
  const machine = new Machine(group.id)
  const recovered = await readCheckpoint(storage.checkpoints)
  let { index, term } = recovered?.mark ?? { index: 0, term: 0 }
  let membership: Entry | undefined
  const seals: Seal[] = []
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
      for (const effect of effects) if (effect.type === 'seal') seals.push(effect)
      if (entry.type === EntryType.membership) applyMembership(entry)
      index = entry.index
      term = entry.term
    }
  }
  return { machine, mark: membership && { index, term, membership }, checkpointed, seals }
}
