/** The record of a link in the store `meshmq.links` of its destination, and the statistics that follow from it. */
import type { LogPoint } from './term-history.ts'

export const LINKS_STORE = 'meshmq.links'
/** The machine version that has the attribute `partition` and the history of terms. */
export const LINKS_VERSION = 6
export const LINKS_MAX = 1_000
/** How often the process that runs a link (its runner) rewrites the link's record while there is nothing to copy. */
export const LINK_HEARTBEAT_MS = 10_000
const STALLED_MS = 3 * LINK_HEARTBEAT_MS

/** The reasons why a link can stop. Release 0.4.0 ignores a link's record that has any other kind of problem. */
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

/** A row of `admin.links`. */
export interface LinkStats {
  /** The name of the link. */
  readonly link: string
  /** The name of the stream at the source. */
  readonly stream: string
  /** The name of the stream at the destination. */
  readonly into: string
  /**
   * `stopped`: see `problem`. `stalled`: for 30 seconds, no runner has both read the source and written to the
   * destination.
   */
  readonly state: 'running' | 'stopped' | 'stalled'
  /** Why the link has stopped. */
  readonly problem: LinkProblem | undefined
  /** Why the link is stalled: the last error of a runner. Undefined if no runner has reported one here. */
  readonly lastError: string | undefined
  /** The offsets that were left to copy at `updatedAt`. With compaction or Kafka's transactions, not all have a message. */
  readonly lag: number
  /** About how far the copy is behind, in milliseconds. It grows while the link is stopped or stalled. */
  readonly lagMs: number
  /** The number of copied messages. */
  readonly copied: number
  /** The number of offsets that a skip or a reset has passed over. */
  readonly skipped: number
  /** The number of messages not copied because the destination or its cluster has had them, or because of `maxHops`. */
  readonly filtered: number
  /** When the link's record was last written. */
  readonly updatedAt: Date
}

export interface LinkRecord extends Pick<LinkStats, 'stream' | 'into' | 'lag' | 'copied' | 'skipped' | 'filtered'> {
  readonly version: 1
  /** The identity of the source stream, in the form that a reader's saved position has. */
  readonly source: string
  /** Identifies the destination stream. A restore does not change it. Runners of release 0.4.0 do not set it. */
  readonly destination?: string | undefined
  /** The destination's offsets from which to search, before the next batch, for messages the link would duplicate. */
  readonly unchecked?: readonly number[] | undefined
  /** Whether a runner has written the link's marker (marker.ts), and has dealt with the copies that arrived earlier. */
  readonly isMarked?: boolean | undefined
  /** Changes when another link from the same cluster begins to copy into the same stream. */
  readonly lastJoin?: number | undefined
  /** The source stream's bindings at the link's last read. Other links use them if they cannot query that stream. */
  readonly coverage?: Coverage | undefined
  /** The `coverage` that the source stream had before it was deleted and created again. */
  readonly formerCoverage?: Coverage | undefined
  /** The source's time when the link was created, reset or marked. Older messages may have arrived by another path. */
  readonly startedMs?: number | undefined
  /** Source messages below these offsets refill a recreated destination stream, and go to no other queue or stream. */
  readonly refillsBelow?: readonly number[] | undefined
  /** Entries below this source offset that were deleted singly (XDEL) do not stop the link with the problem `gap`. */
  readonly deletedBelow?: number | undefined
  /** How many source entries from `offsets` on are known to be deleted. More are a gap, even below `deletedBelow`. */
  readonly deletedAhead?: number | undefined
  /** The next offset to copy in each partition. */
  readonly offsets: readonly number[]
  /** A point in the source cluster's log at which all messages below `offsets` existed. It reveals a rollback. */
  readonly seen: LogPoint
  /** Only for a compacted source: the offsets below which the link needs no tombstones. */
  readonly deletionsFrom?: readonly number[] | undefined
  /** About when the oldest message that is left to copy was stored. */
  readonly behindSinceMs?: number | undefined
  readonly problem?: LinkProblem | undefined
  /** A temporary error since the link's last batch or heartbeat. `sinceMs` is the time of that write. */
  readonly outage?: { readonly message: string; readonly sinceMs: number } | undefined
  /** With the problem `refused`: the offsets after the refused message. */
  readonly afterRefused?: readonly number[] | undefined
  /** The partition, first offset and count of the range that the problem `gap` names. It stays set during a skip. */
  readonly gap?: readonly number[] | undefined
  /** True after an operator has skipped a gap: the next batch begins at the source's oldest remaining messages. */
  readonly skipsGaps?: boolean | undefined
  /** A removed link keeps its position, so that a runner that is started again copies nothing twice. */
  readonly isRemoved?: boolean | undefined
}

/** The messages that a source stream has got: those published up to `untilMs` whose topics match one of `patterns`. */
export type Coverage = readonly [untilMs: number, patterns: readonly string[]]

function isCoverage(value: Coverage | undefined): boolean {
  if (value === undefined) return true
  return Number.isFinite(value?.[0]) && Array.isArray(value[1]) && value[1].every((each) => typeof each === 'string')
}

/** Whether the value is a valid link record of version 1. Any client with the permission can write to their store. */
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

/** The cluster of the link's source: `source` without the two numbers of the stream's identity. */
export function clusterOf({ source }: Pick<LinkRecord, 'source'>): string {
  return source.split('-').slice(0, -2).join('-').concat('-')
}

/** Computes a link's stats from its record. Undefined for a removed link, and for a value that is not a link record. */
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

/** Returns a line for each link that is not running, with the cause. */
export function linkAlarmsOf(links: readonly LinkStats[]): string[] {
  return links
    .filter(({ state }) => state !== 'running')
    .map(
      ({ link, problem, lastError }) =>
        `${link}: ${problem?.message ?? lastError ?? 'no runner has reported to this cluster'}`,
    )
}
