/** Writes to streams with the retention 'latest', and removes what they need no longer. */
import { limits } from '../../../wire/limits.ts'
import { AGE_CHECK_MS_MIN, REPLACED_KEPT_MS, TOMBSTONE_KEPT_MS } from '../base/constants.ts'
import type { ApplyContext } from '../state/apply-context.ts'
import type { State, Stream } from '../state/state.ts'
import type { Envelope } from '../stream/envelope.ts'
import type { Latest, LatestMessage } from '../stream/latest.ts'

const NEVER = Number.POSITIVE_INFINITY

export type Value = Pick<LatestMessage, 'index' | 'position' | 'bytes' | 'expiresMs'>

const TOMBSTONE: Value = { index: 0, position: 0, bytes: 0, expiresMs: NEVER }

/** The topic stands for the key of a message that has none. */
export function latestKeyOf({ key, topic }: Envelope): string {
  return key ?? topic
}

/** The most characters of the keys of a stream. */
export function charactersMaxOf({ maxKeys }: Stream): number {
  return limits.charactersPerKey * maxKeys + limits.keyCharactersExtra
}

/** Gives the key a value, or deletes it. The limits are checked before (key-writes.ts). */
export function putLatest(context: ApplyContext, stream: Stream, key: string, value = TOMBSTONE): void {
  const { state } = context
  const latest = stream.latest!
  const offset = stream.partitions[0]!.takeOffset()
  // A needless tombstone could displace one that a reader needs.
  if (value !== TOMBSTONE || latest.get(key) !== undefined)
    latest.put({ offset, key, ...value, timeMs: state.timeMs, wallMs: state.wallMs })
  const hasTooManyKeys = () => latest.rows.size > stream.maxKeys || latest.characters > charactersMaxOf(stream)
  while (hasTooManyKeys() || latest.bytes > stream.maxBytes) {
    // Tombstones have no bytes.
    const row = latest.oldestReplaced ?? (hasTooManyKeys() ? latest.oldestTombstone : undefined)
    if (row === undefined) break
    latest.drop(row)
    context.routing--
  }
  state.timers.setNoLater(stream.ageCheck, dueMsOf(state, latest))
  context.markChanged(stream)
}

/** Deletes the keys whose TTL is over, and drops old rows, up to `most` of them. Returns their number. */
export function expireLatest(context: ApplyContext, stream: Stream, most: number): number {
  const { timers, timeMs } = context.state
  const latest = stream.latest!
  let done = 0
  for (; done < most; done++) {
    const { expiring, oldestReplaced: replaced, oldestTombstone: tombstone } = latest
    if (expiring.first !== undefined && expiring.first.expiresMs <= timeMs)
      putLatest(context, stream, expiring.first.key)
    else if (replaced !== undefined && replaced.replacedMs + REPLACED_KEPT_MS <= timeMs) latest.drop(replaced)
    else if (tombstone !== undefined && tombstone.timeMs + TOMBSTONE_KEPT_MS <= timeMs) latest.drop(tombstone)
    else break
  }
  const dueMs = done === most ? timeMs : dueMsOf(context.state, latest)
  if (dueMs === NEVER) timers.stop(stream.ageCheck)
  else timers.set(stream.ageCheck, dueMs)
  return done
}

/** A value expires on time. Old rows are dropped in batches, since each check of an idle cluster takes a log entry. */
export function dueMsOf({ timeMs }: State, { expiring, oldestReplaced, oldestTombstone }: Latest): number {
  const replacedMs = (oldestReplaced?.replacedMs ?? NEVER) + REPLACED_KEPT_MS
  const tombstoneMs = (oldestTombstone?.timeMs ?? NEVER) + TOMBSTONE_KEPT_MS
  const dropMs = Math.max(Math.min(replacedMs, tombstoneMs), timeMs + AGE_CHECK_MS_MIN)
  return Math.min(expiring.first?.expiresMs ?? NEVER, dropMs)
}
