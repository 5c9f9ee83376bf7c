/**
 * Offline repair of a data directory: diagnoses damage, and lets an operator accept the loss of data that cannot be
 * restored.
 *
 * A node of a cluster needs none of this as long as the other voters are available: it starts in doubt, and the cluster
 * heals it. Accepting a loss is for the only voter of a cluster, and for a cluster that has lost other voters
 * permanently.
 *
 * A repair deletes nothing. Parts that are unusable are quarantined in the directory, under a name that contains the
 * time.
 */

import { decodeMembership, type Entry, InvariantError } from '../../raft/index.ts'
import { counted } from '../../wire/counted.ts'
import { ensureDirectory } from './files/directories.ts'
import { SegmentFiles } from './log/segment-files.ts'
import {
  checkDataDirectory,
  isStoreDamaged,
  type NodeStorage,
  openLog,
  openStorage,
  openStore,
  type StorageOptions,
  storagePlaces,
} from './open-storage.ts'
import {
  type CopyOptions,
  lacksCopy,
  restoreCheckpoint,
  saveCheckpoint,
  withCheckpoints,
} from './repair/checkpoint-copy.ts'
import { type LogContents, readLogContents } from './repair/log-contents.ts'
import { lostEntries, lostFiles } from './repair/losses.ts'
import type { RepairReport } from './repair/report.ts'
import { readLogIdentity, segmentNames } from './start/log-identity.ts'
import { quarantine, quarantineFiles } from './start/quarantine.ts'
import { findMismatch } from './start/reconcile.ts'
import type { RecoveryReport } from './start/recovery-report.ts'
import { isSoleVoter, newestMembership } from './start/sole-voter.ts'
import { Checkpoints } from './store/checkpoints.ts'
import { Doubts } from './store/doubts.ts'
import { Identity, storedIdentity } from './store/identity.ts'
import type { Store } from './store/store.ts'

export interface RepairOptions extends CopyOptions, Pick<StorageOptions, 'group' | 'clock' | 'segmentBytes'> {
  /**
   * Whether the operator accepts the loss of damaged data. If false, a repair reports its findings, and changes only
   * what every start changes.
   */
  readonly acceptLoss: boolean
  /** Resolves with the files of streams that neither the checkpoint nor the log needs. A start would delete them. */
  readonly unusedSegments?: (storage: NodeStorage) => Promise<string[]>
  /** Counts the messages that a command of the log publishes. */
  readonly messagesIn?: (command: Uint8Array) => number
  /** Counts the messages of the state whose log entries are damaged or missing. */
  readonly missingBodies?: (storage: NodeStorage) => Promise<number>
}

interface Diagnosis {
  readonly nodeId: string | undefined
  readonly findings: readonly string[]
  readonly meaning?: string
  readonly accept?: () => Promise<Acceptance>
}

interface Acceptance {
  readonly losses: readonly string[]
  /** The damage that showed only once the store was quarantined. */
  readonly findings?: readonly string[]
  readonly checkpointCopy?: string
}

const ALL_PARTS = ['store', 'wal', 'streams']

const STORE_GONE = 'the store is gone'
const STREAM_FILES = 'segment files of streams'

const UNCHECKED =
  "the segment files of streams, which 'meshmq backup --data' verifies, and objects in a bucket, which 'meshmq bucket check' verifies"

const NO_COPY = 'an earlier repair has accepted damage in the log, and no copy of the checkpoint covers it'

const meanings = {
  noCopy:
    'The node can be started. But if its store gets damaged too, all that follows the accepted damage is lost. ' +
    'Accepting saves a copy of the checkpoint to prevent that, and gives up no data.',
  store:
    'Accepting moves the store to a lost-* folder; where there are other voters, a start does so too. The next start takes the identity from the log, ' +
    'and the node is in doubt until the other voters have verified its log; checkpoints come from the leader. If the node is the only ' +
    'voter, it replays its log, from the copy of the checkpoint that an earlier repair has saved if there is one. Whatever the replay ' +
    'does not reach is lost permanently. The loss includes offloaded segments: their objects stay in the bucket, ' +
    'but only a backup with --refer can make them readable again. If nothing is left, the whole directory is quarantined and the node starts empty.',
  checkpoint:
    'The node cannot start with this checkpoint. If a later release wrote it, start that release. Otherwise keep a copy of the ' +
    'directory and report the defect: other nodes may have the same checkpoint, so do not accept this on more than one of them.',
  owner:
    'Accepting moves all data to a lost-* folder. The node then starts as a new member without data, and the others give it theirs.',
  soleVoter:
    'The node is the only voter of its cluster, so no other node holds the damaged data. Accepting continues without that data: messages ' +
    'whose bodies are damaged are lost permanently. Above the checkpoint the log is cut before the damage, so all that was acknowledged ' +
    'after that place is lost too. If nothing is left, the whole directory is quarantined and the node starts empty.',
  unknownVoters:
    'The directory no longer tells which voters the cluster has. If there are others, start the node: it gets their data. Otherwise ' +
    'accept the loss: the whole directory is quarantined, and the node starts empty.',
  voter:
    'The other voters hold the data. Start the node: it is in doubt until the cluster has made sure that nothing depends on what it ' +
    'may have lost. Accept only if a voter is permanently lost and the cluster cannot continue without this node: it then counts at ' +
    'once, and all that only this node and the lost ones had acknowledged is lost permanently.',
}

/**
 * Diagnoses a stopped node's data directory and, with `acceptLoss`, makes it usable without the damaged data. Throws
 * IdentityError (DirectoryInUse if the node is running), DamagedLogError or StorageFailedError.
 */
export async function repair(options: RepairOptions): Promise<RepairReport> {
  await checkDataDirectory(options.files, options.dataDir)
  const { nodeId, findings, meaning, accept } = await diagnose(options)
  const accepted = options.acceptLoss && accept !== undefined
  const acceptance = accepted ? await accept() : undefined
  const hasSegments = (await options.files.list(options.dataDir)).includes('streams')
  const all = [...findings, ...(acceptance?.findings ?? [])]
  return { nodeId, ...acceptance, findings: all, meaning, accepted, ...(hasSegments && { unchecked: UNCHECKED }) }
}

async function diagnose(options: RepairOptions): Promise<Diagnosis> {
  try {
    return await diagnoseParts(options)
  } catch (error) {
    if (!isStoreDamaged(error)) throw error
    const accept = () => acceptWithoutStore(options)
    return { nodeId: undefined, findings: ['the store is damaged as a whole'], meaning: meanings.store, accept }
  }
}

async function diagnoseParts(options: RepairOptions): Promise<Diagnosis> {
  const store = await openStore(options)
  try {
    return await inspect(options, store)
  } finally {
    await store.close()
  }
}

/**
 * Moves the store, which contains the checkpoint, into quarantine. The resulting data loss is accepted in the same
 * step, so that the operator need not repair twice. The loss is not accepted if the cluster is known to have other
 * voters.
 */
async function acceptWithoutStore(options: RepairOptions): Promise<Acceptance> {
  await quarantineParts(options, ['store'])
  const { findings, meaning, accept } = await diagnoseParts(options)
  if (accept === undefined) return { losses: await quarantineAll(options) }
  if (meaning === meanings.voter) return { losses: ["this node's checkpoint, which the other voters replace"] }
  return { ...(await accept()), findings: findings.filter((each) => each !== STORE_GONE) }
}

async function inspect(options: RepairOptions, store: Store): Promise<Diagnosis> {
  const { files, dataDir, wallNow } = options
  const directory = storagePlaces(dataDir).log
  await ensureDirectory(files, directory)
  const logExists = (await segmentNames(files, directory)).length > 0
  const logIdentity = await readLogIdentity(files, directory)
  const stored = await storedIdentity(store)
  const nodeId = stored === 'damaged' ? logIdentity?.nodeId : (stored ?? logIdentity)?.nodeId
  if (nodeId === undefined) {
    if (stored === undefined && !logExists) return { nodeId, findings: [] }
    const findings = ['cannot determine which node the directory belongs to']
    const accept = async () => {
      const unreadable = await lostFiles(files, directory, 'files of the log')
      return { losses: [...unreadable, ...(await quarantineAll(options))] }
    }
    return { nodeId, findings, meaning: meanings.owner, accept }
  }
  const readIdentity = async () => logIdentity
  const identity = await Identity.open({
    store,
    nodeId,
    wallNow,
    logExists,
    readLogIdentity: readIdentity,
    generateIncarnation,
  })
  return assess(options, store, identity)
}

async function assess(options: RepairOptions, store: Store, identity: Identity): Promise<Diagnosis> {
  const { nodeId, origin } = identity
  const doubts = await Doubts.open(store)
  const checkpoints = await Checkpoints.open(store)
  const log = await inspectLog(options, store, identity, checkpoints)
  const findings: string[] = []
  const { mark } = doubts
  if (mark !== undefined) findings.push(`in doubt since ${new Date(mark.at).toISOString()}: ${mark.reason}`)
  if (doubts.isDamaged || origin === 'damaged') findings.push('a record of the store is damaged')
  if (origin === 'missing') findings.push(STORE_GONE)
  if (checkpoints.damaged) findings.push('the checkpoint is damaged')
  findings.push(...log.findings)
  const why = await options.whyUnreadable?.(checkpoints)
  if (why !== undefined) {
    findings.push(`the state in the checkpoint cannot be read: ${why}`)
    const meaning = `${meanings.checkpoint} ${meanings.store}`
    return { nodeId, findings, meaning, accept: () => acceptWithoutStore(options) }
  }
  const isIntact = mark === undefined && origin === 'stored' && !doubts.isDamaged && !log.forgets
  if (isIntact) {
    const { firstIndex = 1, soleVoter } = log
    const self = { id: nodeId, incarnation: identity.incarnation }
    const mayNeedCopy = soleVoter === true && firstIndex > 1
    if (!mayNeedCopy || !(await lacksCopy(options, self, await contentsOf(options, identity), firstIndex)))
      return { nodeId, findings }
    const accept = async () => ({
      losses: [],
      checkpointCopy: await withCheckpoints(options, options.dataDir, (own) => saveCheckpoint(options, own)),
    })
    return { nodeId, findings: [...findings, NO_COPY], meaning: meanings.noCopy, accept }
  }
  const meaning =
    log.soleVoter === undefined ? meanings.unknownVoters : log.soleVoter ? meanings.soleVoter : meanings.voter
  return { nodeId, findings, meaning, accept: () => accept(options, identity, log) }
}

function contentsOf(
  { files, dataDir, messagesIn }: RepairOptions,
  { nodeId, incarnation }: Identity,
): Promise<LogContents> {
  return readLogContents(new SegmentFiles(files, storagePlaces(dataDir).log, { nodeId, incarnation }), messagesIn)
}

/** A repair opens only directories that already have an identity, so it never needs a new incarnation. */
function generateIncarnation(): never {
  throw new InvariantError('a repair generates no incarnation')
}

interface LogFindings {
  readonly findings: readonly string[]
  /** Whether starting the node would discard synced data, by truncating or resetting the log. */
  readonly forgets: boolean
  readonly membership: Entry | undefined
  readonly soleVoter: boolean | undefined
  /** Absent if recovery has found something to report. */
  readonly firstIndex?: number
}

/** Runs the log's recovery to find damage, but aborts it before it would repair or truncate anything. */
async function inspectLog(
  options: RepairOptions,
  store: Store,
  identity: Identity,
  checkpoints: Checkpoints,
): Promise<LogFindings> {
  const checkpointed = checkpoints.current?.mark.membership
  const self = { id: identity.nodeId, incarnation: identity.incarnation }
  let report: RecoveryReport | undefined
  try {
    const wal = await openLog(options, store, identity, checkpoints, async (found) => {
      report = found
      throw new Error('inspection only')
    })
    const recovered = wal.group(options.group).recovered()
    await wal.close()
    const mismatch = findMismatch(recovered, checkpoints.current)
    const membership = newestMembership(recovered.memberships.at(-1), checkpointed)
    const findings = mismatch ? [mismatch.what] : []
    const soleVoter = isSoleVoter(self, membership)
    return { findings, forgets: mismatch?.forgets === true, membership, soleVoter, firstIndex: recovered.firstIndex }
  } catch (error) {
    if (report === undefined) throw error
    const membership = newestMembership(report.membership, checkpointed)
    return describe(report, membership, isSoleVoter(self, membership))
  }
}

function describe(
  { torn, damages, forgets }: RecoveryReport,
  membership: Entry | undefined,
  soleVoter: boolean | undefined,
): LogFindings {
  const findings = damages.map(({ file, offset, what }) => `${file}, offset ${offset}: ${what}`)
  if (torn !== undefined) {
    findings.push(`${torn.file}, offset ${torn.offset}: ${torn.bytes} bytes at the log's end were torn by a crash`)
  }
  return { findings, forgets: soleVoter === true ? damages.length > 0 : forgets, membership, soleVoter }
}

async function accept(options: RepairOptions, identity: Identity, log: LogFindings): Promise<Acceptance> {
  const { nodeId, incarnation } = identity
  const self = { id: nodeId, incarnation }
  const { files, dataDir } = options
  const places = storagePlaces(dataDir)
  const contents = await contentsOf(options, identity)
  const restored = log.soleVoter === false ? undefined : await restoreCheckpoint(options, self, contents)
  const { membership } = log
  const soleVoter = restored !== undefined || log.soleVoter
  const storage = await openStorage({ ...options, nodeId, alone: false, acceptLoss: true, generateIncarnation })
  const { firstIndex, lastIndex } = storage.wal.group(options.group).recovered()
  // The copy comes first, so that an interrupted repair does not leave accepted damage without one.
  const needsCopy =
    soleVoter === true &&
    firstIndex > 1 &&
    (storage.report.damages.length > 0 || (await lacksCopy(options, self, contents, firstIndex)))
  const copy = needsCopy ? await saveCheckpoint(options, storage.checkpoints) : undefined
  const isEndUnknown = soleVoter !== true || storage.report.forgets || firstIndex > contents.lastIndex + 1
  const losses = lostEntries(contents, lastIndex, isEndUnknown)
  const isEmpty = lastIndex === 0 && storage.checkpoints.current === undefined
  // If no data is left, a node that was the only voter starts over as a new node. In a cluster with several voters the
  // node keeps its identity. The others may need its vote for a majority, and a new node would have no vote.
  const isUseless = isEmpty && soleVoter !== false
  if (!isUseless && soleVoter === true) {
    // Truncating the log has left stream segments that nothing refers to. No other node has them, so they are
    // quarantined before a start would delete them.
    const unused = (await options.unusedSegments?.(storage)) ?? []
    losses.push(...(await lostFiles(files, places.streams, STREAM_FILES, unused)))
    if (unused.length > 0) await quarantineFiles(files, dataDir, options.wallNow(), 'streams', unused)
  }
  if (!isUseless && storage.doubt !== undefined) {
    // Store the cluster id before clearing the mark of data loss. A node that has neither a cluster id nor that mark
    // looks new, and might take part in bootstrapping a second cluster.
    if (isEmpty && membership !== undefined && storage.identity.clusterId === undefined) {
      await storage.identity.setClusterId(decodeMembership(membership.data).clusterId)
    }
    await storage.clearDoubt(storage.doubt.number)
  }
  const bodies = (await options.missingBodies?.(storage)) ?? 0
  if (bodies > 0)
    losses.push(`the bodies of ${counted(bodies, 'stored message')}, which are damaged or missing in the log`)
  await storage.close()
  if (isUseless) losses.push(...(await quarantineAll(options)))
  return { losses, ...(copy !== undefined && { checkpointCopy: copy }) }
}

/** Leaves the node without data, and resolves with the losses apart from the log's. */
async function quarantineAll(options: RepairOptions): Promise<string[]> {
  const segments = await lostFiles(options.files, storagePlaces(options.dataDir).streams, STREAM_FILES)
  await quarantineParts(options, ALL_PARTS)
  return [...segments, 'all queues, streams, keys, users and settings of this node: it starts empty']
}

async function quarantineParts({ files, dataDir, wallNow }: RepairOptions, names: readonly string[]): Promise<void> {
  await quarantine(files, dataDir, wallNow(), names)
}
