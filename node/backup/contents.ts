/**
 * Reads a whole backup and makes the state of a new cluster from it. A restore begins with this, and `meshmq backup`
 * does the same with the bytes that it writes. So both validate a backup in the same way.
 */

import { createHash, type Hash } from 'node:crypto'
import { decodeMembership, type LogIndex, type Membership } from '../../raft/index.ts'
import { MACHINE_VERSION } from '../../wire/machine-version.ts'
import { bucketUrlOf } from '../../wire/model/management/bucket.ts'
import { messageCount } from '../../wire/model/stream.ts'
import { CheckpointFormatError, CheckpointReader, IndexSet, Machine, PAGE_BYTES } from '../machine/index.ts'
import { LostMessages } from '../streams/lost-messages.ts'
import { checkPages } from '../streams/page.ts'
import { type BackupInfo, decodeEntryBody, decodePagesBody, RecordType } from './format.ts'
import { BackupFileError, type BackupStream, readBackup } from './read-backup.ts'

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
  /** Number of messages that the backup's segments mark as lost. */
  readonly lostMessages: number
  readonly refersTo: BucketReference | undefined
}

/** The objects that a backup needs, because it was made with `refer`. */
export interface BucketReference {
  /** The bucket and the prefix, as `s3://name/prefix`. */
  readonly url: string
  /** The number of objects. */
  readonly objects: number
  /** The cluster that was backed up deletes none of them before this time. */
  readonly validUntil: Date
}

function referenceOf({ bucket: { current }, wallMs }: Machine): BucketReference | undefined {
  if (current === undefined) return undefined
  const { objects, borrowed } = current.totals
  // Only the backup of a stopped node can have borrowed objects. Their owner promises nothing to this backup.
  return {
    url: bucketUrlOf(current),
    objects,
    validUntil: new Date(wallMs + (borrowed > 0 ? 0 : current.deleteAfterMs)),
  }
}

/** Counts the streams and their messages, for the report of a verification or a restore. Empty if there are none. */
export function streamCountsOf(machine: Machine): { streams?: number; streamMessages?: number } {
  if (machine.streams.count === 0) return {}
  const streamMessages = machine.streams
    .allInfo()
    .reduce((sum, each) => sum + messageCount(each.partitions) + each.delayed, 0)
  return { streams: machine.streams.count, streamMessages }
}

/**
 * Reads and verifies a whole backup, rebuilds its state, and counts the messages' entries and pages that it lacks.
 * Rejects with BackupFileError, or with an error of the input stream.
 */
export async function readContents(stream: BackupStream, group: number): Promise<BackupContents> {
  const { name } = stream
  const reader = new CheckpointReader()
  const hash = createHash('sha256')
  const entries = new IndexSet()
  /** The number of intact pages of each segment. */
  const pages = new Map<string, number>()
  const lost = new Map<string, LostMessages>()
  let described: Pick<BackupContents, 'info' | 'membership'> | undefined
  let isKnown = false
  for await (const { type, body, checksum } of readBackup(stream)) {
    hash.update(checksum)
    if (type === RecordType.facts) {
      const info = JSON.parse(body.toString()) as BackupInfo
      described = { info, membership: decodeMembership(Buffer.from(info.membership, 'base64')) }
      isKnown = (described.membership.machineVersion ?? 0) <= MACHINE_VERSION
    }
    if (type === RecordType.chunk && isKnown) readOrRefuse(name, () => reader.push(body))
    if (type === RecordType.entry) entries.add(decodeEntryBody(body).index)
    if (type === RecordType.pages) {
      const { name: file, page, bytes } = decodePagesBody(body)
      const isIntact = checkPages(file, page, Math.floor(bytes.length / PAGE_BYTES), bytes)
      pages.set(file, (pages.get(file) ?? 0) + isIntact.filter(Boolean).length)
      if (!lost.has(file)) lost.set(file, new LostMessages())
      lost.get(file)!.add(page, bytes, isIntact)
    }
  }
  if (described === undefined) throw new BackupFileError(name, 'the file is damaged: its metadata record is missing')
  if (!isKnown) return { ...described, hash, state: undefined }
  const machine = new Machine(group)
  readOrRefuse(name, () => machine.restore(reader.finish()))
  const refersTo = described.info.refers && referenceOf(machine)
  if (refersTo === undefined) machine.forgetObjects()
  machine.leaveCluster(firstIndexAfter(described.info.index), described.membership.clusterId)
  // Verifies that the checkpoint from which the members of the new cluster will start can be read.
  const checkpoint = machine.checkpoint()
  readOrRefuse(name, () => {
    const again = new CheckpointReader()
    for (const chunk of checkpoint.chunks()) again.push(chunk)
    again.finish()
  })
  let missingEntries = 0
  for (const index of checkpoint.references()) if (!entries.has(index)) missingEntries++
  const missingPages = machine.streams
    .segments()
    .filter(({ object }) => object === undefined)
    .reduce((sum, each) => sum + each.pages - (pages.get(each.name) ?? 0), 0)
  const lostMessages = [...lost.values()].reduce((sum, { count }) => sum + count, 0)
  return { ...described, hash, state: { machine, missingEntries, missingPages, lostMessages, refersTo } }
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
