/**
 * A link keeps its state in a record in the destination cluster's store `meshmq.links`. This file defines that record,
 * and computes the link's statistics from it.
 */
import type { LogPoint } from './term-history.ts'

export const LINKS_STORE = 'meshmq.links'
export const LINKS_MAX = 1_000
/** How often the process that runs a link (its runner) rewrites the link's record while there is nothing to copy. */
export const LINK_HEARTBEAT_MS = 10_000
const STALLED_MS = 3 * LINK_HEARTBEAT_MS

/**
 * The reasons why a link can stop. Take care when adding one: the previous release ignores a link's record if it does
 * not know the reason.
 */
const PROBLEM_KINDS = ['source', 'gap', 'refused', 'setup'] as const

/** Why a link has stopped. */
export interface LinkProblem {
  /**
   * `source`: the source was created again, restored or rolled back. `gap`: it has removed messages that were not
   * copied. `refused`: the destination refuses the next message. `setup`: a stream or a permission is missing, the
   * destination was created again, or it would get messages twice.
   */
  readonly kind: 'source' | 'gap' | 'refused' | 'setup'
  /** Explains why the link has stopped, and how to fix that. */
  readonly message: string
}

/** The state and progress of a link that copies a stream from another cluster, as `admin.links` lists it. */
export interface LinkStats {
  /** The name of the link. */
  readonly link: string
  /** The name of the stream at the source. */
  readonly stream: string
  /** The name of the stream at the destination. */
  readonly into: string
  /**
   * The link's state. If it is `stopped`, `problem` says why. `stalled` means that for 30 seconds, no runner has
   * managed both to read the source and to write to the destination.
   */
  readonly state: 'running' | 'stopped' | 'stalled'
  /** Why the link has stopped. */
  readonly problem: LinkProblem | undefined
  /** Why the link is stalled: the last error of a runner. Undefined if no runner has reported one here. */
  readonly lastError: string | undefined
  /**
   * The number of offsets left to copy at `updatedAt`. There may be fewer messages, since compaction and transactions
   * leave offsets without a message.
   */
  readonly lag: number
  /** About how far the copy is behind, in milliseconds. It grows while the link is stopped or stalled. */
  readonly lagMs: number
  /** The number of copied messages. */
  readonly copied: number
  /** The number of source offsets that were not copied because an operator skipped them or reset the link. */
  readonly skipped: number
  /**
   * The number of messages that were deliberately not copied. They had already been in the destination stream or its
   * cluster, or had reached `maxHops`.
   */
  readonly filtered: number
  /** When the link's record was last written. */
  readonly updatedAt: Date
}

export interface LinkRecord extends Pick<LinkStats, 'stream' | 'into' | 'lag' | 'copied' | 'skipped' | 'filtered'> {
  readonly version: 1
  /** The identity of the source stream. It has the same format as in the saved position of a stream reader. */
  readonly source: string
  /** Identifies the destination stream, even after a restore from a backup. Absent in records of release 0.4.0. */
  readonly destination?: string | undefined
  /** If set, the runner must search the destination for duplicates from these offsets on, before it copies more. */
  readonly unchecked?: readonly number[] | undefined
  /**
   * True once the link's runner has marked the destination stream as linked (marker.ts), and has dealt with the
   * duplicates that arrived before the marker existed.
   */
  readonly isMarked?: boolean | undefined
  /**
   * A newly added link changes this field in all other links with the same source cluster and destination. Their
   * pending batches then fail with a conflict, and their runners learn of the new link.
   */
  readonly lastJoin?: number | undefined
  /** The source stream's bindings at the link's last read. Other links use them if they cannot query that stream. */
  readonly coverage?: Coverage | undefined
  /** The last known bindings of the previous source stream, if that stream was deleted and created again. */
  readonly formerCoverage?: Coverage | undefined
  /**
   * The time, by the source's clock, at which the link was created or reset, or wrote its marker (marker.ts). Older
   * messages may have reached the destination by another path, so the link checks them for duplicates.
   */
  readonly startedMs?: number | undefined
  /**
   * Set if the destination stream was created again. Source messages below these offsets are copied only into that
   * stream, and are not routed to other queues or streams.
   */
  readonly refillsBelow?: readonly number[] | undefined
  /** The link ignores XDEL deletions below this source offset, instead of stopping with the problem `gap`. */
  readonly deletedBelow?: number | undefined
  /**
   * How many source entries ahead of the link's position are known to be deleted by XDEL. If the source reports more,
   * an entry was deleted before it could be copied, and the link stops.
   */
  readonly deletedAhead?: number | undefined
  /** The next offset to copy in each partition. */
  readonly offsets: readonly number[]
  /**
   * A position in the source cluster's log at or after the last copied message. If the source no longer has this
   * position, the source was rolled back.
   */
  readonly seen: LogPoint
  /**
   * Only for a compacted source: the offset in each partition from which the link must see all deletions of keys.
   * Earlier tombstones may be compacted away without harm.
   */
  readonly deletionsFrom?: readonly number[] | undefined
  /** The approximate time at which the source stored the oldest message that is not copied yet. */
  readonly behindSinceMs?: number | undefined
  readonly problem?: LinkProblem | undefined
  /** A temporary error that stalls the link. `sinceMs` is the time of the link's last batch or heartbeat. */
  readonly outage?: { readonly message: string; readonly sinceMs: number } | undefined
  /** Set if the destination has refused a message. If that message is skipped, the link resumes at these offsets. */
  readonly afterRefused?: readonly number[] | undefined
  /**
   * The missing source messages that stopped the link, as [partition, first offset, count]. The field stays set while
   * an operator's skip of the gap is in progress.
   */
  readonly gap?: readonly number[] | undefined
  /** True after an operator has skipped a gap: the next batch begins at the source's oldest remaining messages. */
  readonly skipsGaps?: boolean | undefined
  /** True if the link was removed. Its record keeps the position, so that a restarted runner copies nothing twice. */
  readonly isRemoved?: boolean | undefined
}

/**
 * Describes which messages a source stream has received: all that were published up to `untilMs` on a topic that
 * matches one of `patterns`.
 */
export type Coverage = readonly [untilMs: number, patterns: readonly string[]]

function isCoverage(value: Coverage | undefined): boolean {
  if (value === undefined) return true
  return Number.isFinite(value?.[0]) && Array.isArray(value[1]) && value[1].every((each) => typeof each === 'string')
}

/** Whether the value is a valid link record of version 1. Clients can write any value to the store of links. */
export function isLinkRecord(value: unknown): value is LinkRecord {
  const record = (value ?? {}) as LinkRecord
  const { stream, into, source, offsets, seen, lag, copied, skipped, filtered, problem } = record
  const { deletionsFrom = [], afterRefused = [], gap = [], behindSinceMs = 0, startedMs = 0, outage } = record
  const { destination = '', unchecked = [], refillsBelow = [], deletedBelow = 0, deletedAhead = 0 } = record
  const isCounts = (list: unknown) => Array.isArray(list) && list.every((n) => Number.isSafeInteger(n) && n >= 0)
  return (
    record.version === 1 &&
    [stream, into, source, destination].every((text) => typeof text === 'string') &&
    [
      offsets,
      deletionsFrom,
      afterRefused,
      gap,
      unchecked,
      refillsBelow,
      [lag, copied, skipped, filtered, deletedBelow, deletedAhead],
    ].every(isCounts) &&
    [record.coverage, record.formerCoverage].every(isCoverage) &&
    Array.isArray(seen) &&
    [seen[0], seen[1], behindSinceMs, startedMs].every(Number.isFinite) &&
    (outage === undefined || (typeof outage?.message === 'string' && Number.isFinite(outage.sinceMs))) &&
    (problem === undefined || (PROBLEM_KINDS.includes(problem?.kind) && typeof problem.message === 'string'))
  )
}

/** Returns the id prefix of the link's source cluster, by removing the stream's id and epoch from `source`. */
export function clusterOf({ source }: Pick<LinkRecord, 'source'>): string {
  return source.split('-').slice(0, -2).join('-').concat('-')
}

export function linkStatsOf(link: string, value: unknown, updatedMs: number, nowMs: number): LinkStats | undefined {
  if (!isLinkRecord(value) || value.isRemoved) return undefined
  const { stream, into, problem, lag, copied, skipped, filtered, behindSinceMs, outage } = value
  const progressMs = outage?.sinceMs ?? updatedMs
  const state = problem !== undefined ? 'stopped' : nowMs - progressMs > STALLED_MS ? 'stalled' : 'running'
  const lagMs = Math.max(0, nowMs - (behindSinceMs ?? (state === 'running' ? nowMs : progressMs)))
  const lastError = state === 'stalled' ? outage?.message : undefined
  const updatedAt = new Date(updatedMs)
  return { link, stream, into, state, problem, lastError, lag, lagMs, copied, skipped, filtered, updatedAt }
}

export function linkAlarmsOf(links: readonly LinkStats[]): string[] {
  return links
    .filter(({ state }) => state !== 'running')
    .map(
      ({ link, problem, lastError }) =>
        `${link}: ${problem?.message ?? lastError ?? 'no runner has reported to this cluster'}`,
    )
}
