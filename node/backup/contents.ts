/**
 * Reads a whole backup and makes the state of a new cluster from it. A restore begins with this, and `meshmq backup`
 * does the same with the bytes that it writes. So both validate a backup in the same way.
 */

import { createHash, type Hash } from 'node:crypto'
import { decodeMembership, type LogIndex, type Membership } from '../../raft/index.ts'
import { MACHINE_VERSION } from '../../wire/machine-version.ts'
import { bucketUrlOf } from '../../wire/model/management/bucket.ts'
import { messageCount } from '../../wire/model/stream.ts'
import {
  CheckpointFormatError,
  CheckpointReader,
  IndexSet,
  isFaulty,
  isOffloaded,
  Machine,
  PAGE_BYTES,
  type StreamSegment,
} from '../machine/index.ts'
import { type Heap, watchBackup } from '../memory/heap-watch.ts'
import { checkPages } from '../streams/page.ts'
import { type BackupInfo, decodeEntryBody, decodePagesBody, RecordType } from './format.ts'
import { MissingOffsets, SegmentScan } from './missing-messages.ts'
import { BackupFileError, type BackupStream, readBackup } from './read-backup.ts'
import type { BucketReference, MissingMessages } from './reports.ts'

/**
 * The log of a restored cluster begins at a multiple of this number, and at least this many entries above the backup's
 * index. So its message ids do not repeat those that the old cluster assigned after the backup.
 */
const INDEXES_APART = 2 ** 30

export interface BackupContents {
  readonly info: BackupInfo
  /** The membership of the cluster that was backed up. */
  readonly membership: Membership
  /**
   * A hash of the checksums of all records, which identifies the backup. A restore derives the new cluster's ids from
   * it.
   */
  readonly hash: Hash
  /** The state in the backup. Undefined if the cluster used a machine version that this release does not support. */
  readonly state: BackupState | undefined
}

export interface BackupState {
  /**
   * The restored state, in which all sessions of the previous cluster have ended. The new log begins at its applied
   * index.
   */
  readonly machine: Machine
  /** The number of log entries that messages refer to, but that are missing from the backup. */
  readonly missingEntries: number
  /** The number of stream segment pages that the state refers to, but that are missing from the backup. */
  readonly missingPages: number
  readonly lostMessages: number
  readonly missingMessages: readonly MissingMessages[]
  /**
   * The numbers of streams and of stream messages in the backup. Missing messages are not counted. Both fields are
   * absent if there are no streams.
   */
  readonly counts: { readonly streams?: number; readonly streamMessages?: number }
  readonly refersTo: BucketReference | undefined
}

/** Describes what the backup needs from the bucket. `referred` has the segments whose objects it relies on. */
function referenceOf(
  { bucket: { current }, wallMs }: Machine,
  referred: readonly StreamSegment[],
  info: BackupInfo,
): BucketReference {
  // A borrowed object belongs to another cluster, which may delete it at any time. So a backup that refers to borrowed
  // objects has no guaranteed validity. Only the backup of a stopped node can have such references.
  const borrows = referred.some(({ object }) => current!.isBorrowed(object!))
  return {
    url: bucketUrlOf(current!),
    objects: referred.length,
    validUntil: new Date(wallMs + (borrows ? 0 : current!.deleteAfterMs)),
    isChecked: info.objectsChecked === true,
  }
}

function streamCountsOf({ streams }: Machine, missing: number): BackupState['counts'] {
  if (streams.count === 0) return {}
  const all = streams.allInfo().reduce((sum, each) => sum + messageCount(each.partitions) + each.delayed, 0)
  return { streams: streams.count, streamMessages: Math.max(0, all - missing) }
}

/**
 * Decides where a restored cluster finds each stream segment, and counts the pages that the backup lacks. A segment
 * stays in the bucket only if the backup refers to its object. All other segments are marked as local.
 */
function resolveSegments(
  machine: Machine,
  info: BackupInfo,
  scans: ReadonlyMap<string, SegmentScan>,
  faulty: ReadonlySet<string>,
  missing: MissingOffsets,
): Pick<BackupState, 'missingPages' | 'lostMessages' | 'refersTo'> {
  const [referred, kept, noPages] = [[] as StreamSegment[], new Set<string>(), new SegmentScan()]
  let [missingPages, lostMessages] = [0, 0]
  for (const segment of machine.streams.segments()) {
    const scan = scans.get(segment.name) ?? noPages
    const isWhole = scan.pages >= segment.pages
    // If the backup refers to the bucket, keep the key of a missing or damaged object, which an operator may restore. A
    // self-contained backup drops the key, or readers would wait for a bucket that they may never reach.
    if (info.refers && isOffloaded(segment) && !isWhole) {
      kept.add(segment.name)
      if (!faulty.has(segment.name) && !isFaulty(segment.object)) {
        referred.push(segment)
        continue
      }
    }
    missingPages += segment.pages - scan.pages
    lostMessages += scan.lostMessages
    missing.addGaps(segment, scan.gapsOf(segment), isWhole ? undefined : segment.object)
  }
  const refersTo = kept.size > 0 ? referenceOf(machine, referred, info) : undefined
  machine.forgetObjects(kept)
  return { missingPages, lostMessages, refersTo }
}

/**
 * Reads and verifies a whole backup, rebuilds its state, and finds the messages that it lacks.
 * Rejects with BackupFileError, with MeshError if `heap` is too small, or with an error of the input stream.
 */
export async function readContents(stream: BackupStream, group: number, heap?: Heap): Promise<BackupContents> {
  const checkHeap = heap && watchBackup(heap)
  const { name } = stream
  const reader = new CheckpointReader()
  const hash = createHash('sha256')
  const entries = new IndexSet()
  const scans = new Map<string, SegmentScan>()
  const faulty = new Set<string>()
  let described: Pick<BackupContents, 'info' | 'membership'> | undefined
  let isKnown = false
  for await (const { type, body, checksum } of readBackup(stream)) {
    hash.update(checksum)
    if (type === RecordType.facts) {
      const info = JSON.parse(body.toString()) as BackupInfo
      described = { info, membership: decodeMembership(Buffer.from(info.membership, 'base64')) }
      isKnown = (described.membership.machineVersion ?? 0) <= MACHINE_VERSION
    }
    if (type === RecordType.chunk && isKnown) {
      readOrRefuse(name, () => reader.push(body))
      // The heap must fit the state twice, since verifying the new checkpoint below builds a second copy.
      checkHeap?.(2)
    }
    if (type === RecordType.entry) entries.add(decodeEntryBody(body).index)
    if (type === RecordType.faultyObject) faulty.add(body.toString())
    if (type === RecordType.pages) {
      const { name: file, page, bytes } = decodePagesBody(body)
      const isIntact = checkPages(file, page, Math.floor(bytes.length / PAGE_BYTES), bytes)
      scans.getOrInsertComputed(file, () => new SegmentScan()).add(page, bytes, isIntact)
    }
  }
  if (described === undefined) throw new BackupFileError(name, 'the file is damaged: its metadata record is missing')
  if (!isKnown) return { ...described, hash, state: undefined }
  const machine = new Machine(group)
  readOrRefuse(name, () => machine.restore(reader.finish()))
  const missing = new MissingOffsets(machine)
  const segments = resolveSegments(machine, described.info, scans, faulty, missing)
  machine.leaveCluster(firstIndexAfter(described.info.index), described.membership.clusterId)
  // Verifies that the checkpoint from which the members of the new cluster will start can be read.
  const checkpoint = machine.checkpoint()
  readOrRefuse(name, () => {
    const again = new CheckpointReader()
    for (const chunk of checkpoint.chunks()) {
      again.push(chunk)
      checkHeap?.(1)
    }
    again.finish()
  })
  let missingEntries = 0
  for (const index of checkpoint.references()) if (!entries.has(index)) missingEntries++
  if (missingEntries > 0) missing.addEntries((index) => !entries.has(index))
  const counts = streamCountsOf(machine, missing.count)
  return {
    ...described,
    hash,
    state: { machine, missingEntries, ...segments, missingMessages: missing.ranges, counts },
  }
}

function firstIndexAfter(index: LogIndex): LogIndex {
  return (Math.ceil(index / INDEXES_APART) + 1) * INDEXES_APART
}

function readOrRefuse<T>(name: string, read: () => T): T {
  try {
    return read()
  } catch (error) {
    if (!(error instanceof CheckpointFormatError)) throw error
    throw new BackupFileError(name, `the state in the backup cannot be read: ${error.message}`, 'UnknownFormat')
  }
}
