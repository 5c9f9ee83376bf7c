/**
 * Makes the data directory of one member of a new cluster from a backup. All members are made from the same file with
 * the same options, and derive the same state, cluster id and membership. So they need no coordination.
 *
 * - The whole file is checked before the node's files are written. No node starts on them before they are complete.
 * - The clients of the previous cluster are gone, so their sessions end gracefully: messages that they held are back in
 *   their queues.
 * - Message ids stay as they were, and new ones never repeat them: the log continues far above the backup's index.
 * - Each directory begins in doubt (docs/internals/RAFT.md). So the first election needs all members, and a member that
 *   is restored again later cannot make the others lose data.
 */

import { createHash } from 'node:crypto'
import { createReadStream } from 'node:fs'
import { open, stat, writeFile } from 'node:fs/promises'
import { join, resolve } from 'node:path'
import { type Entry, EntryType, encodeMembership, type Member, type SnapshotMark } from '../../raft/index.ts'
import { MeshError } from '../../wire/errors.ts'
import { isDialable, MEMBER_URL_FORM, parseMemberUrl } from '../config/address.ts'
import { clusterLabel, labelledClusterId } from '../gateway/cluster-label.ts'
import { type LiveMessages, PAGE_BYTES } from '../machine/index.ts'
import type { Heap } from '../memory/heap-watch.ts'
import { type NodeStorage, openStorage, type StorageOptions } from '../storage/open-storage.ts'
import { type BackupState, readContents } from './contents.ts'
import { type BackupInfo, decodeEntryBody, decodePagesBody, RecordType } from './format.ts'
import { BackupFileError, type BackupStream, readBackup } from './read-backup.ts'
import type { RestoreNodeOptions, RestoreReport } from './reports.ts'
import { fillDirectory } from './restore-target.ts'

const READ_BYTES = 1024 * 1024
/** The restored log entries are written to the node's storage in batches of about this many bytes. */
const BATCH_BYTES = 4 * 1024 * 1024
const ID_CHARS = 21
/** The first machine version whose membership may have addresses. A backup may be older. */
const ADDRESSES_FROM_VERSION = 10
/** The first machine version whose state has the cluster's clock, from which a backup's age is counted. */
const DOWNTIME_FROM_VERSION = 10

export type RestoreOptions = RestoreNodeOptions &
  Pick<StorageOptions, 'files' | 'openStore' | 'group' | 'clock' | 'wallNow'> & {
    /** The heap that the backup's state must fit into. Default: the heap is not checked. */
    readonly heap?: Heap
  }

/** The initial state of the new cluster, which all its members derive from the backup. */
interface Beginning extends BackupState {
  readonly info: BackupInfo
  readonly clusterId: string
  readonly member: Member
  readonly mark: SnapshotMark
}

/** A backup that can be read more than once. */
interface OpenBackup {
  read(): BackupStream
  close(): Promise<void>
}

/** Creates one member's data directory from a backup. Rejects with MeshError, BackupFileError or a storage error. */
export async function restore(options: RestoreOptions): Promise<RestoreReport> {
  const { cluster, file, id } = options
  if (!Object.hasOwn(cluster, id)) {
    throw new MeshError('Validation', `the node '${id}' is not among the members ${Object.keys(cluster).join(', ')}`)
  }
  const invalid = Object.keys(cluster).find((member) => parseMemberUrl(cluster[member]) === undefined)
  if (invalid !== undefined) throw new MeshError('Validation', `cluster.${invalid}: ${MEMBER_URL_FORM}`)
  const dataDir = resolve(options.dataDir)
  const restored = await fillDirectory({ ...options, dataDir }, async (scratch) => {
    const backup = await openBackup(file, scratch)
    try {
      const beginning = await readBeginning(backup.read(), options)
      await fill(backup, beginning, { ...options, dataDir })
      return beginning
    } finally {
      await backup.close()
    }
  })
  const { clusterId, counts, info, machine, missingEntries, missingPages, lostMessages, missingMessages, refersTo } =
    restored
  const stats = machine.queues.names().map((name) => machine.queues.stats(name)!)
  const messages = stats.reduce((sum, { ready, delayed, blocked = 0 }) => sum + ready + delayed + blocked, 0)
  const madeAt = new Date(info.madeAtMs)
  return {
    node: id,
    clusterId,
    madeAt,
    queues: stats.length,
    messages,
    ...counts,
    ...(missingEntries > 0 && { missingEntries }),
    ...(missingPages > 0 && { missingPages }),
    ...(lostMessages > 0 && { lostMessages }),
    ...(missingMessages.length > 0 && { missingMessages }),
    ...(info.logCut && { isLogCut: true }),
    ...(refersTo && { refersTo }),
  }
}

/**
 * Opens a backup so that it can be read twice. A restore needs that, since a member's files contain its incarnation id,
 * which is derived from the whole backup. A pipe or stream is therefore first copied into the folder `scratch`. A file
 * is opened only once, because the next backup may replace it at its path.
 */
async function openBackup(source: RestoreOptions['file'], scratch: string): Promise<OpenBackup> {
  const isPath = typeof source === 'string'
  let path = join(scratch, 'backup')
  if (isPath && (await stat(source)).isFile()) path = source
  else await writeFile(path, isPath ? createReadStream(source) : source, { mode: 0o600 })
  const file = await open(path)
  async function* parts(): AsyncGenerator<Uint8Array> {
    for (let position = 0; ;) {
      const { buffer, bytesRead } = await file.read(Buffer.allocUnsafe(READ_BYTES), 0, READ_BYTES, position)
      if (bytesRead === 0) return
      position += bytesRead
      yield buffer.subarray(0, bytesRead)
    }
  }
  return { read: () => ({ name: isPath ? source : 'the input', parts: parts() }), close: () => file.close() }
}

async function readBeginning(stream: BackupStream, { cluster, id, group, heap }: RestoreOptions): Promise<Beginning> {
  const { info, hash, membership: previous, state } = await readContents(stream, group.id, heap)
  if (state === undefined) {
    const what = `the backup has machine version ${previous.machineVersion}, which this program does not know: install the release that made it`
    throw new BackupFileError(stream.name, what, 'UnknownFormat')
  }
  const { machine } = state
  const index = machine.appliedIndex
  const members = Object.entries(cluster).toSorted(([a], [b]) => (a < b ? -1 : 1))
  // Release 0.8.0 derives another state from such a backup, since it leaves out the age. Their members must not mix.
  if (machine.version < DOWNTIME_FROM_VERSION) hash.update('aged')
  const origin = hash.update(JSON.stringify(members)).digest()
  const derive = (what: string) =>
    createHash('sha256').update(origin).update(what).digest('base64url').slice(0, ID_CHARS)
  const label = clusterLabel(previous.clusterId)
  const rest = derive('cluster')
  const clusterId = label === undefined ? rest : labelledClusterId(label, rest)
  const { machineVersion } = previous
  // The addresses are those of the new cluster. It must never dial the members that the backup names.
  const voters = members.map(([name, given]) => {
    const url = parseMemberUrl(given)!
    const isStored = (machineVersion ?? 0) >= ADDRESSES_FROM_VERSION && isDialable(url)
    return { id: name, incarnation: derive(`member ${name}`), ...(isStored && { url }) }
  })
  const data = encodeMembership({
    clusterId,
    voters,
    votersOutgoing: [],
    learners: [],
    ...(machineVersion !== undefined && { machineVersion }),
  })
  const { term } = info
  const mark = { index, term, membership: { index, term, type: EntryType.membership, data } }
  return { ...state, info, clusterId, member: voters.find((voter) => voter.id === id)!, mark }
}

async function fill(backup: OpenBackup, { clusterId, machine, mark, member }: Beginning, options: RestoreOptions) {
  const { clock, dataDir, files, group, openStore, wallNow } = options
  const storage = await openStorage({
    files,
    dataDir,
    isRestore: true,
    nodeId: member.id,
    generateIncarnation: () => member.incarnation,
    openStore,
    group,
    alone: false,
    clock,
    wallNow,
  })
  try {
    const checkpoint = machine.checkpoint()
    const writer = storage.checkpoints.begin(mark, 'installed')
    for (const chunk of checkpoint.chunks()) await writer.put(chunk)
    const references = checkpoint.references()
    const log = storage.wal.group(group)
    await keepBodies(backup.read(), references, log, storage.streams)
    await writer.commit()
    await log.reset(mark)
    await log.append({ hardState: { term: mark.term, vote: '', commit: mark.index }, entries: [] })
    await storage.identity.setClusterId(clusterId)
    await storage.identity.markJoined()
    await storage.raiseDoubt('the directory was made from a backup')
  } finally {
    await storage.close()
  }
}

type Log = ReturnType<NodeStorage['wal']['group']>

async function keepBodies(
  stream: BackupStream,
  references: LiveMessages,
  log: Log,
  files: NodeStorage['streams'],
): Promise<void> {
  const segments = new Set(references.segments.map(({ name }) => name))
  let batch: Entry[] = []
  let bytes = 0
  let writing = Promise.resolve()
  const write = async () => {
    // Wait only for the previous batch, so that the next entries are read while this batch is written.
    await writing
    writing = log.retain(batch)
    // Prevents an unhandled rejection. The error is thrown where the write is awaited: before the next write, or at the
    // end.
    writing.catch(() => {})
    batch = []
    bytes = 0
  }
  for await (const { type, body } of readBackup(stream)) {
    if (type === RecordType.pages) {
      const { name, page, bytes: pages } = decodePagesBody(body)
      if (segments.has(name)) await files.write(name, page * PAGE_BYTES, pages)
    }
    if (type !== RecordType.entry) continue
    const entry = decodeEntryBody(body)
    if (!references.has(entry.index)) continue
    batch.push(entry)
    bytes += entry.data.length
    if (bytes >= BATCH_BYTES) await write()
  }
  await write()
  await writing
  // The backup may have only some pages of an offloaded segment. Pad such a file to its full size, since the node does
  // not read shorter files. The node treats the padding as damaged pages.
  const written = new Set(await files.names())
  for (const { name, pages, object } of references.segments) {
    if (object !== undefined && written.has(name) && (await files.size(name)) < pages * PAGE_BYTES)
      await files.write(name, (pages - 1) * PAGE_BYTES, new Uint8Array(PAGE_BYTES))
  }
}
