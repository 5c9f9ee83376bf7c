/**
 * Makes a backup from the storage of a stopped node: its checkpoint, with its log applied to it.
 *
 * The whole log is applied, also the entries that this node does not know to be committed. The other nodes may have
 * committed them, and a client may have its confirmation. If they have not, applying them is like a late commit.
 */
import { decodeMembership, type Entry, EntryType, type SnapshotMark } from '../../raft/index.ts'
import { MeshError } from '../../wire/errors.ts'
import { entryCutter } from '../checkpointing/entry-cutter.ts'
import { readCheckpoint } from '../checkpointing/read-checkpoint.ts'
import { Machine } from '../machine/index.ts'
import type { NodeStorage, StorageOptions } from '../storage/open-storage.ts'
import { encodeEntryBody, encodeHead, encodeInfo, RecordType } from './format.ts'
import { Part } from './part.ts'

/** Bytes of entries that are read at a time. */
const READ_BYTES = 4 * 1024 * 1024

export interface StoppedNodeOptions extends Pick<StorageOptions, 'dataDir' | 'group' | 'wallNow'> {
  readonly storage: Pick<NodeStorage, 'checkpoints' | 'wal'>
  readonly release: string
}

/** Yields the bytes of the backup. Entries that the storage has lost are left out. */
export async function* backupOfStorage(options: StoppedNodeOptions): AsyncGenerator<Uint8Array, void> {
  const { group, release, storage, wallNow } = options
  const { machine, mark } = await replay(options)
  const checkpoint = machine.checkpoint()
  const chunks = [...checkpoint.chunks()]
  let part = new Part(0)
  function* add(type: RecordType, body: readonly Uint8Array[]): Generator<Uint8Array> {
    part.add(type, body)
    if (part.hasCapacity) return
    yield part.bytes
    part = new Part(part.record)
  }
  yield encodeHead()
  yield* add(RecordType.facts, [encodeInfo(mark, { chunks: chunks.length, madeAtMs: wallNow(), release })])
  for (const chunk of chunks) yield* add(RecordType.chunk, [chunk])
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

async function replay(options: StoppedNodeOptions): Promise<{ machine: Machine; mark: SnapshotMark }> {
  const { dataDir, group, storage } = options
  const machine = new Machine(group.id)
  const recovered = await readCheckpoint(storage.checkpoints)
  let { index, term } = recovered?.mark ?? { index: 0, term: 0 }
  let membership: Entry | undefined
  const applyMembership = (entry: Entry) => {
    membership = entry
    const { machineVersion } = decodeMembership(entry.data)
    if (machineVersion !== undefined) machine.raise(machineVersion)
  }
  if (recovered !== undefined) {
    machine.restore(recovered.restored)
    applyMembership(recovered.mark.membership)
  }
  const log = storage.wal.group(group)
  for (
    let read = await log.read(index + 1, READ_BYTES);
    read.length > 0;
    read = await log.read(index + 1, READ_BYTES)
  ) {
    for (const entry of read) {
      if (entry.type === EntryType.command) machine.apply(entry.index, entry.term, entry.data)
      if (entry.type === EntryType.membership) applyMembership(entry)
      index = entry.index
      term = entry.term
    }
  }
  if (membership === undefined) {
    const why = "the node has never joined a cluster, or has lost its data (see 'meshmq repair')"
    throw new MeshError('Precondition', `${dataDir} has nothing to back up: ${why}`)
  }
  return { machine, mark: { index, term, membership } }
}
