/**
 * Makes a backup from the storage of a stopped node: its checkpoint, with its log applied to it.
 *
 * The whole log is applied, also the entries that this node does not know to be committed. The other nodes may have
 * committed them, and a client may have its confirmation. If they were not committed, applying them is like a late
 * commit.
 */

import { type Clock, decodeMembership, type Entry, EntryType, type SnapshotMark } from '../../raft/index.ts'
import { counted } from '../../wire/counted.ts'
import { MeshError } from '../../wire/errors.ts'
import { logHeader, viewOf } from '../../wire/frame.ts'
import { isPublishKind } from '../../wire/frames/publish-header.ts'
import { entryCutter } from '../checkpointing/entry-cutter.ts'
import { readCheckpoint } from '../checkpointing/read-checkpoint.ts'
import {
  isFaulty,
  isOffloaded,
  isSegmentName,
  Machine,
  type OffloadedSegment,
  type Rewrite,
  type Seal,
  StoredFrame,
  type StreamSegment,
} from '../machine/index.ts'
import type { NodeStorage, StorageOptions } from '../storage/open-storage.ts'
import { encodeEntryBody, encodeHead, encodeInfo, RecordType } from './format.ts'
import { Part } from './part.ts'
import { ReplayedPages } from './replayed-pages.ts'

const READ_BYTES = 4 * 1024 * 1024

export interface StoppedNodeOptions extends Pick<StorageOptions, 'dataDir' | 'group' | 'wallNow'> {
  readonly storage: Pick<NodeStorage, 'checkpoints' | 'streams' | 'wal'>
  readonly clock: Clock
  readonly release: string
  /** Whether the backup refers to the bucket for offloaded segments, instead of containing their pages. */
  readonly refer?: boolean
  /**
   * Without `refer`, the backup fails if an offloaded segment has no intact local file. With this option it refers to
   * the bucket for such segments instead.
   */
  readonly acceptLoss?: boolean
  /** Whether the storage has discarded the end of its log, because of damage. */
  readonly isLogCut?: boolean
}

/** Yields the bytes of the backup. Entries and pages that the storage has lost are left out. */
export async function* backupOfStorage(options: StoppedNodeOptions): AsyncGenerator<Uint8Array, void> {
  const { dataDir, group, release, storage, wallNow } = options
  const { machine, mark, writes } = await replay(options)
  if (mark === undefined) {
    const why = "the node has never joined a cluster, or has lost its data (see 'meshmq repair')"
    throw new MeshError('Precondition', `${dataDir} has nothing to back up: ${why}`)
  }
  const log = storage.wal.group(group)
  const entries = {
    entry: () => undefined,
    appliedIndex: () => machine.appliedIndex,
    readEntries: (from: number, bytesMax: number) => log.readHeld(from, bytesMax),
  }
  const pages = new ReplayedPages({ clock: options.clock, entries, files: storage.streams }, writes)
  const { included, refers } = await chooseSegments(options, machine.streams.segments(), pages)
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
  const marks = {
    restoredAtMs: machine.restoredAtMs,
    ...(refers && { refers }),
    ...(options.isLogCut && { logCut: true as const }),
  }
  yield encodeHead(machine.streams.totals.segments > 0, refers, included.some(isOffloaded))
  yield* add(RecordType.facts, [encodeInfo(mark, { chunks: chunks.length, madeAtMs: wallNow(), release, ...marks })])
  for (const chunk of chunks) yield* add(RecordType.chunk, [chunk])
  for await (const range of pages.of(included)) {
    part.addPages(range)
    yield* flush()
  }
  const references = checkpoint.references()
  const cutter = entryCutter([references])
  for (let held = await log.readHeld(0, READ_BYTES); held.length > 0;) {
    for (const entry of held) {
      if (references.has(entry.index)) yield* add(RecordType.entry, encodeEntryBody(cutter?.cut(entry) ?? entry))
    }
    held = await log.readHeld(held.at(-1)!.index + 1, READ_BYTES)
  }
  part.add(RecordType.end, [])
  yield part.bytes
}

/** Chooses the segments whose pages the backup includes, and whether it refers to the bucket for the other segments. */
async function chooseSegments(
  { acceptLoss, dataDir, refer, storage }: StoppedNodeOptions,
  segments: readonly StreamSegment[],
  pages: ReplayedPages,
): Promise<{ included: StreamSegment[]; refers: boolean }> {
  const files = new Set(await storage.streams.names())
  const offloaded = segments.filter(isOffloaded)
  const including = (isWanted: (segment: OffloadedSegment) => boolean) =>
    segments.filter((each) => !isOffloaded(each) || (files.has(each.name) && isWanted(each)))
  if (refer) return { included: including(({ object }) => isFaulty(object)), refers: offloaded.length > 0 }
  // Find the offloaded segments whose local files are damaged or incomplete. A file is incomplete if its segment was
  // offloaded while a checkpoint install was fetching it.
  const incomplete = new Set<string>()
  for await (const { name, bytes } of pages.of(offloaded.filter(({ name }) => files.has(name))))
    if (bytes === undefined) incomplete.add(name)
  const elsewhere = offloaded.filter(({ name, object }) => !object.isLost && (!files.has(name) || incomplete.has(name)))
  if (elsewhere.length > 0 && !acceptLoss) {
    const what = `${counted(elsewhere.length, 'segment is', 'segments are')} in the bucket, and missing or incomplete in ${dataDir}`
    throw new MeshError('Precondition', `${what}: back up with --refer`)
  }
  return { included: including(() => true), refers: elsewhere.length > 0 }
}

/** Returns the names of the segment files that neither the node's checkpoint nor its log needs. */
export async function unusedSegments(source: ReplaySource): Promise<string[]> {
  const names = (await source.storage.streams.names()).filter(isSegmentName)
  if (names.length === 0) return []
  const { checkpointed, writes } = await replay(source)
  const needed = new Set([...checkpointed, ...writes.map(({ segment }) => segment)].map(({ name }) => name))
  return names.filter((name) => !needed.has(name))
}

/** Counts the messages of the node's state whose log entries it lacks. */
export async function missingBodies(source: ReplaySource): Promise<number> {
  const { machine } = await replay(source)
  const checkpoint = machine.checkpoint()
  for (const _ of checkpoint.chunks());
  const references = checkpoint.references()
  const missing = await source.storage.wal.group(source.group).missing(references, machine.appliedIndex)
  // Machine version 3 tracks only whole entries.
  return missing.reduce((sum, index) => sum + Math.max(1, references.count(index)), 0)
}

/** Counts the messages that a command of the log publishes. */
export function messagesIn(command: Uint8Array): number {
  const view = viewOf(command)
  const publishes = StoredFrame.all(command, view).filter(({ at }) => isPublishKind(logHeader.kind(view, at)))
  return publishes.reduce((sum, { at }) => sum + logHeader.count(view, at), 0)
}

type ReplaySource = Pick<StoppedNodeOptions, 'group' | 'storage'>

interface Replay {
  readonly machine: Machine
  /** The index, term and membership of the state after the replay. Undefined if the node knows no membership. */
  readonly mark: SnapshotMark | undefined
  /**
   * The stream segments in the node's checkpoint. `writes` has the seals and rewrites that follow that checkpoint in
   * the log.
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
