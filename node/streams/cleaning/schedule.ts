/** Decides from a topic's configs when a partition is cleaned, and up to which offset. */

import { isObject, parseJson } from '../../../wire/guards.ts'
import type { CleaningView } from '../../machine/index.ts'

/**
 * Cleaning to free quota starts when the bytes that are not cleaned yet reach this fraction of the remaining quota or
 * of the already cleaned bytes, whichever is smaller.
 */
const URGENT_DIRTY_SHARE = 1 / 8
/**
 * The minimum lag of a topic that sets no timing of its compaction. A pass that the topic's size starts thus leaves the
 * updates that consumers near the end have yet to read.
 */
const USUAL_LAG_MS = 300_000

export interface CleanerSettings {
  readonly lagMsMin: number
  /** How old a message must be before it is cleaned. If the cleaning is urgent, `lagMsMin` applies instead. */
  readonly usualLagMs: number
  readonly lagMsMax: number
  readonly deleteRetentionMs: number
  readonly dirtyRatioMin: number
  readonly segmentMs: number
  readonly segmentBytes: number
}

/** Reads Kafka's topic configs from a stream's `config`. Any client may have stored it, so invalid values are ignored. */
export function cleanerSettingsOf(config: string): CleanerSettings {
  const configs = config === '' ? undefined : parseJson(config)
  const numberOf = (name: string) => {
    const text = isObject(configs) ? configs[name] : undefined
    return typeof text === 'string' && text.trim() !== '' && Number(text) >= 0 ? Number(text) : undefined
  }
  const given = [
    'min.compaction.lag.ms',
    'max.compaction.lag.ms',
    'min.cleanable.dirty.ratio',
    'segment.ms',
    'segment.bytes',
  ].map(numberOf)
  const [
    lagMsMin = 0,
    lagMsMax = Number.POSITIVE_INFINITY,
    dirtyRatioMin = 0.5,
    segmentMs = 604_800_000,
    segmentBytes = 2 ** 30,
  ] = given
  const usualLagMs = given.every((value) => value === undefined) ? USUAL_LAG_MS : lagMsMin
  const deleteRetentionMs = numberOf('delete.retention.ms') ?? 86_400_000
  return { lagMsMin, usualLagMs, lagMsMax, deleteRetentionMs, dirtyRatioMin, segmentMs, segmentBytes }
}

/**
 * The plan of one cleaning pass. Below the offset `end`, the pass removes aborted messages and the outdated values of
 * keys. Below the offset `expiredTo`, it removes tombstones too.
 */
export interface PassPlan {
  readonly end: number
  readonly expiredTo: number
}

/**
 * Returns the cleaning work that is due at the machine time `nowMs`. `pass` is set if a cleaning pass should run.
 * `closeAt` is set if the partition's last segment should be closed.
 */
export function dueWork(
  view: CleaningView,
  settings: CleanerSettings,
  nowMs: number,
): { readonly closeAt?: number; readonly pass?: PassPlan } {
  const { partition, cleaning } = view
  const isUrgent = view.hasManyAborted || relievesQuota(view)
  const { first, stable, segments, tail } = partition
  const lagMs = isUrgent ? settings.lagMsMin : settings.usualLagMs
  const ageAt = (offset: number) =>
    nowMs - (partition.segmentAt(offset)?.firstMs ?? tail.range(tail.numberAt(offset)).timeMs)
  const dirtyFrom = Math.max(first, cleaning.cleanedTo)
  // The start of what Kafka calls the active segment, which may still grow and so cannot be compacted.
  const activeFrom = Math.max(first, cleaning.closedTo, segments.at(-1)?.first ?? 0)
  const rolls =
    activeFrom < stable &&
    (isUrgent ||
      ageAt(activeFrom) >= Math.min(lagMs + settings.segmentMs, settings.lagMsMax) ||
      bytesBelow(view, stable) - bytesBelow(view, activeFrom) >= settings.segmentBytes)
  const oldEnd = partition.offsetAfter(nowMs - lagMs)
  const end = Math.min(stable, oldEnd, rolls ? stable : activeFrom)
  const isDirty =
    end > dirtyFrom &&
    (isUrgent ||
      ageAt(dirtyFrom) >= settings.lagMsMax ||
      bytesBelow(view, dirtyFrom) <= (1 - settings.dirtyRatioMin) * bytesBelow(view, end))
  const horizon = cleaning.horizons.findLast(({ sinceMs }) => sinceMs + settings.deleteRetentionMs <= nowMs)
  // The last record stays even if it is a tombstone, since many consumers read until they get the last offset.
  const expiredTo = horizon === undefined ? 0 : Math.max(0, Math.min(horizon.end, oldEnd, partition.readableEnd - 1))
  if (isDirty) return { ...(end > cleaning.closedTo && { closeAt: end }), pass: { end, expiredTo } }
  if (expiredTo > Math.max(first, cleaning.expiredTo)) return { pass: { end: cleaning.cleanedTo, expiredTo } }
  // A segment is cleaned only when its newest message is older than the compaction lag. That never happens while the
  // segment grows, so close the last segment if cleaning is waiting for it.
  const holdsBack = rolls && activeFrom < tail.first && oldEnd <= activeFrom && ageAt(activeFrom) >= lagMs
  return holdsBack ? { closeAt: tail.first } : {}
}

/**
 * Whether a cleaning pass is needed to free quota: a user is close to the quota, and enough bytes are not cleaned yet.
 * Without the second condition, a user whose current values nearly fill the quota would cause a pass with each write.
 */
function relievesQuota(view: CleaningView): boolean {
  const { quotaRoom, cleaning, partition } = view
  if (quotaRoom === undefined) return false
  const clean = bytesBelow(view, cleaning.cleanedTo)
  return bytesBelow(view, partition.stable) - clean >= URGENT_DIRTY_SHARE * Math.min(quotaRoom, clean)
}

/** Estimates the size of the partition's messages below `end`. */
function bytesBelow({ partition: { segments, tail } }: CleaningView, end: number): number {
  let sum = end > tail.first ? tail.oldest(tail.numberAt(end)).bytes : 0
  for (const { first, next, bytes } of segments) sum += bytes * Math.min(1, Math.max(0, (end - first) / (next - first)))
  return sum
}
