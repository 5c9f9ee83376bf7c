/** Checks a link's source and destination against its record. Each check throws if the link must stop. */
import { MeshError } from '../../wire/errors.ts'
import type { LinkRecord } from '../../wire/model/links/link.ts'
import { includesPoint, isForgotten, TERMS_KEPT_MAX } from '../../wire/model/links/term-history.ts'
import { messageCount, replacedStreamText } from '../../wire/model/stream.ts'
import { destinationOf, type EndState, isSameTerm, type LinkEnd, lagOf, sourceOf, streamIdOf } from './link-end.ts'
import { Stop } from './stop.ts'

export function checkSource({ source, seen, stream }: LinkRecord, state: EndState): void {
  const stop = (cause: string) => new Stop('source', `${cause}; reset the link to continue`)
  if (!source.startsWith(state.cluster)) throw stop('the source is another cluster than before')
  if (source !== sourceOf(state)) throw stop(replacedStreamText(stream))
  if (includesPoint(state.terms, seen)) return
  if (isForgotten(state.terms, seen[0]))
    throw stop(
      `the source has had ${TERMS_KEPT_MAX} elections since the link last ran, so a rollback cannot be ruled out`,
    )
  throw stop('the source was rolled back to an older state, so its offsets may have changed')
}

/**
 * Extends the error of a link whose source was restored or rolled back. The new text gives the offsets to which an
 * operator can reset the link without missing a message. For each partition, that is the first offset written after the
 * restore or rollback, or the link's own offset if that is lower.
 */
export async function withResumeOffsets(
  stop: Stop,
  { source, seen, offsets }: LinkRecord,
  end: LinkEnd,
): Promise<Stop> {
  if (stop.changes.problem?.kind !== 'source') return stop
  const { cluster, identity, terms } = await end.state()
  const isSameStream = source.startsWith(cluster) && streamIdOf(source.slice(cluster.length)) === streamIdOf(identity)
  const restart = terms.find(({ firstMs }) => firstMs > seen[0])
  if (!isSameStream || restart === undefined || isForgotten(terms, seen[0])) return stop
  const start = (await end.offsetsAt(restart.firstMs)).map((offset, number) => Math.min(offset, offsets[number] ?? 0))
  return new Stop('source', `${stop.message}, with the start ${start.join()} to miss no message`)
}

export function checkDestination({ destination, into, offsets }: LinkRecord, from: EndState, to: EndState): void {
  if (destination === undefined || destination === destinationOf(to)) return
  const remedy = "reset the link to 'first' to copy them again, or to 'new' to do without them"
  const message = `the destination '${into}' was created again, and lacks the earlier copies; ${remedy}`
  throw new Stop('setup', message, { lag: lagOf(from, offsets) })
}

/**
 * Guesses whether the destination stream was deleted and created again. Link records of release 0.4.0 lack the stream's
 * id, so this tests whether the stream has stored fewer messages than the link has copied. After a reset, the link may
 * have counted messages twice. So its count is capped at the number of source messages that it has passed.
 */
export function lacksCopies({ copied, filtered, skipped, offsets }: LinkRecord, from: EndState, to: EndState): boolean {
  const passed = messageCount(from.partitions) - lagOf(from, offsets) - filtered - skipped
  return to.partitions.reduce((sum, { next }) => sum + next, 0) < Math.min(copied, passed)
}

export function checkEnds(from: EndState, to: EndState): void {
  if (isSameTerm(from, to) && (from.stream === to.stream || from.bindings.some((pattern) => pattern !== from.stream)))
    throw new MeshError(
      'Precondition',
      `source and destination are one cluster, so '${from.stream}' would get its own copies`,
    )
}

/**
 * Throws if Redis's XDEL has deleted source entries that the link has not copied. Reads omit deleted entries silently,
 * so the caller must query the source's state `from` after it has read the page.
 */
export function checkDeletions({ offsets, deletedBelow = 0 }: LinkRecord, from: EndState): void {
  const { deletedEnd = 0 } = from
  if (deletedEnd > Math.max(deletedBelow, offsets[0] ?? 0))
    throw gapOf(`single entries up to offset ${deletedEnd - 1}`, from, offsets)
}

/**
 * Throws if Redis's XDEL has deleted further source entries that the link has not copied yet. `checkDeletions` watches
 * only the highest deleted offset, so this function compares counts to find deletions below it. Returns the number of
 * deleted entries at or after the offsets `next`.
 */
export async function checkDeletedAhead(record: LinkRecord, next: readonly number[], source: LinkEnd, from: EndState) {
  const { offsets, deletedAhead = Number.POSITIVE_INFINITY } = record
  if ((from.deletedEnd ?? 0) <= (offsets[0] ?? 0)) return undefined
  const [now = 0, after] = await source.deletedFrom(offsets, next)
  if (now > deletedAhead) throw gapOf(`single entries from offset ${offsets[0]} on`, from, offsets)
  return after
}

export function gapOf(what: string, from: EndState, offsets: readonly number[], gap?: readonly number[]): Stop {
  const message = `the source has removed ${what} before the link copied them; skip them to continue`
  return new Stop('gap', message, { lag: lagOf(from, offsets), gap })
}
