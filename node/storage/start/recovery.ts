/**
 * Recovers the log from its segments at startup. Recovery must not simply truncate the log at the first bad record,
 * since a single flipped bit could then lose acknowledged messages (trap 22).
 *
 * Only one batch is ever in progress. So a crash can leave exactly one thing unfinished: the batch after the last
 * synced one. The rules:
 *
 * - A bad batch is damage if something after it proves that it had been synced: an intact batch header, a later
 *   segment, or a file that is created only later. These are damage too: a missing file that was not removed on
 *   purpose, a segment that is shorter than its header says, and a bad header of a segment that was in use. Intact
 *   records are still used. Each has the term of the entry before it, which shows whether it fits the entries that are
 *   there (group-history.ts). So a gap above the checkpoint ends the log.
 * - A bad batch without such proof may be torn or damaged, and the two cannot be distinguished. It is overwritten with
 *   zeros, and these are synced, so that it never comes back. The log ends before it.
 * - A tail of zeros is the end of the log.
 * - The last intact batch may be intact only in the page cache, because the process may have died during the write. So
 *   the same bytes are written to the same location once more, and are synced before they are used.
 * - A header of another node, or of an unknown format, ends the start with DamagedLogError.
 *
 * The caller is notified of damage and of torn batches before anything on disk is changed, and may refuse to continue.
 * If the start continues, it records in the log the state of each group and the accepted damage. So later starts come
 * to the same result, and do not report the damage again.
 *
 * One case stays hidden: the last batch was synced, and then turned into zeros, header included, before a marker
 * followed. It looks like a batch that was never written.
 *
 * Lost data is not restored here.
 */
import type { Entry } from '../../../raft/index.ts'
import { ensureDirectory } from '../files/directories.ts'
import type { Files } from '../files/files.ts'
import type { GroupHistory } from '../group/group-history.ts'
import type { LogIdentity } from '../log/segment.ts'
import type { SegmentCatalog } from '../log/segment-catalog.ts'
import { SegmentFiles } from '../log/segment-files.ts'
import type { LogEnd } from '../log/segment-writer.ts'
import { groupKey, LogScan, type PlacedDamage, type ScanOptions } from './log-scan.ts'
import { damagesMax, type RecoveryReport } from './recovery-report.ts'

export interface RecoveryOptions extends ScanOptions {
  readonly files: Files
  readonly directory: string
  readonly identity: LogIdentity
  /**
   * Called with the report if recovery finds damage or a torn write, and awaited before the disk is changed. If it
   * throws, the start ends with that error.
   */
  readonly onDoubt: (report: RecoveryReport) => Promise<void>
}

export interface Recovery {
  readonly end: LogEnd
  readonly groups: Map<string, GroupHistory>
  readonly catalog: SegmentCatalog
  readonly report: RecoveryReport
  /**
   * The damage that this start must record in the log as accepted, so that later starts do not report it again.
   * Undefined if there is nothing to record.
   */
  readonly accepted: readonly PlacedDamage[] | undefined
}

/**
 * Scans the log's segments, reports any damage to `onDoubt`, and repairs the files. Throws DamagedLogError, or the
 * errors of the file system and of `onDoubt`.
 */
export async function recoverLog(options: RecoveryOptions): Promise<Recovery> {
  const { files, directory, identity, onDoubt } = options
  await ensureDirectory(files, directory)
  const segments = new SegmentFiles(files, directory, identity)
  const scan = new LogScan(segments, options)
  await scan.run()
  const { groups, catalog } = scan
  const isComplete = finishGroups(scan)
  // If data is missing, also report the damage that earlier starts have reported, since any damage may be the cause.
  const accepted = (isComplete ? scan.newDamages : scan.damages).slice(0, damagesMax)
  const rest = scan.rests[0]
  const membership = newestMembership(groups, options)
  const report: RecoveryReport = {
    ...(rest && { torn: { file: segments.path(rest.sequence), offset: rest.offset, bytes: rest.bytes } }),
    ...(membership && { membership }),
    damages: accepted.map(({ sequence, offset, what }) => ({ file: segments.path(sequence), offset, what })),
    forgets: !isComplete || (scan.rests.length > 0 && scan.wasUsed),
  }
  if (report.torn !== undefined || report.damages.length > 0 || report.forgets) await onDoubt(report)
  await fixFiles(scan, segments)
  const isReported = isComplete && accepted.length === 0
  return { end: scan.end, groups, catalog, report, accepted: isReported ? undefined : accepted }
}

/** Returns whether all synced data is present, as far as the records show. */
function finishGroups(scan: LogScan): boolean {
  let isComplete = !scan.isGroupLost
  for (const history of scan.groups.values()) {
    if (!history.finish()) isComplete = false
    const { group, firstUnmet } = history
    if (firstUnmet === undefined || scan.newDamages.length > 0) continue
    const what = `the log before entry ${firstUnmet} of group ${group.id} is missing, and no checkpoint covers it`
    scan.addDamage(scan.end.sequence, what)
  }
  return isComplete && (scan.groups.size > 0 || scan.newDamages.length === 0)
}

function newestMembership(groups: Map<string, GroupHistory>, { checkpoint }: ScanOptions): Entry | undefined {
  const histories = [...groups.values()]
  const own = checkpoint && groups.get(groupKey(checkpoint.group))
  return own?.newestMembership ?? histories.find((history) => history.newestMembership)?.newestMembership
}

/** Applies the scan's findings to the files. Recovery changes no segment before this step. */
async function fixFiles(scan: LogScan, segments: SegmentFiles): Promise<void> {
  const { again, rests, leftovers, absent } = scan
  if (again !== undefined) await segments.write(again.sequence, again.data, again.offset)
  for (const rest of rests) await segments.wipe(rest.sequence, rest.offset, rest.bytes)
  for (const sequence of leftovers) await segments.remove(sequence)
  await segments.removeSpares()
  for (const sequence of absent) await segments.create(sequence)
  // Always sync the directory: a previous process may have created files and died before it synced their names.
  await segments.syncDirectory()
}
