/**
 * Loads the sealed stream entries that a Redis group is about to deliver. They stay in memory from before the
 * transaction is sent until the reply is built. So once the read has changed the group's state, a failure of the bucket
 * cannot make it fail.
 */
import { limits } from '../../../wire/limits.ts'
import type { LoadedOffsets } from '../../../wire/redis/operations.ts'
import type { Entry, EntryRange, LoadedEntries } from '../../../wire/redis/results.ts'
import { idAt, type Machine, type StreamSegment } from '../../machine/index.ts'
import type { StoredRange } from '../../streams/record.ts'
import type { PartitionReader } from '../reads/partition-reader.ts'

/**
 * A soft limit on the bytes of stream entries that are loaded in advance. Once it is reached, each further Redis
 * operation loads just one entry, the most that it can then return.
 */
export const LOADED_BYTES = 2 * limits.returnedBytesMax
/**
 * The hard limit on the bytes of stream entries that are loaded in advance for one Redis transaction. It is far above
 * what a transaction can return.
 */
const LOADED_BYTES_MAX = 4 * LOADED_BYTES

type Redelivered = ReturnType<Machine['redis']['entriesToLoad']>[number]

/** The stream entry's bytes are copied if a view of the read buffer would keep other messages in memory. */
export function keep(
  loaded: LoadedEntries,
  streamId: number,
  range: StoredRange,
  offset: number,
  copies = false,
): void {
  const entries = loaded.streams.get(streamId) ?? new Map<number, Entry>()
  if (entries.has(offset) || loaded.bytes >= LOADED_BYTES_MAX) return
  const message = range.messages![offset - range.offset]!
  loaded.onBytes?.(message.length)
  entries.set(offset, { id: idAt(range, offset), message: copies ? new Uint8Array(message) : message })
  loaded.streams.set(streamId, entries)
  loaded.bytes += message.length
}

export function loadedIn(loaded: LoadedEntries, { segment, offset, count }: EntryRange): Entry[] | undefined {
  const known = loaded.streams.get(Number.parseInt((segment as StreamSegment).name, 10))
  const entries: Entry[] = []
  while (entries.length < count && known?.has(offset + entries.length))
    entries.push(known.get(offset + entries.length)!)
  return entries.length === count ? entries : undefined
}

/**
 * Loads the unacknowledged stream entries that a Redis transaction may deliver again, up to the limits on their bytes
 * and number. Errors of `reader` are passed on.
 */
export async function loadPending(
  reader: Pick<PartitionReader, 'pinnedRanges'>,
  operations: readonly Redelivered[],
  loaded: LoadedEntries,
): Promise<LoadedOffsets> {
  const [entries, lost]: [[number, number][], [number, number][]] = [[], []]
  let isFull = false
  for (const { streamId, entries: wanted } of operations) {
    const has = (offset: number) => loaded.streams.get(streamId)?.has(offset) === true
    let [gap, hasEntry] = [{ offset: 0, lostUntil: 0 }, false]
    const isLost = (offset: number) => offset >= gap.offset && offset < gap.lostUntil
    for (const [i, { segment, offset }] of wanted.entries()) {
      const hasRoom = has(offset) || loaded.bytes < (hasEntry ? LOADED_BYTES : LOADED_BYTES_MAX)
      if (!hasRoom || entries.length + lost.length === limits.batchMessagesMax) {
        isFull = true
        break
      }
      let end = offset + 1
      const isUnknown = !has(offset) && !isLost(offset)
      while (isUnknown && end < segment.next && wanted[i + end - offset]?.offset === end) end++
      for await (const range of isUnknown ? reader.pinnedRanges(segment, offset, end) : []) {
        if ('lostUntil' in range) gap = range
        if ('lostUntil' in range || range.isMarker) break
        for (let at = Math.max(offset, range.offset); at < Math.min(end, range.offset + range.count); at++)
          keep(loaded, streamId, range, at, true)
        if (loaded.bytes >= LOADED_BYTES) break
      }
      hasEntry ||= has(offset)
      if (has(offset)) entries.push([streamId, offset])
      else if (isLost(offset)) lost.push([streamId, offset])
    }
  }
  return { entries, lost, isFull }
}
