/**
 * Lets a compaction or a backup remove single messages from a log entry. A message is kept if any checkpoint that is
 * still in use refers to it. All other messages were settled or dropped by committed entries.
 */

import type { LogIndex } from '../../raft/index.ts'
import { compactEntry, LiveMessages, normalizeRanges, type Range } from '../machine/index.ts'
import type { EntryCutter, LiveEntries } from '../storage/group/held-entries.ts'

/**
 * Returns an `EntryCutter`, which shrinks old log entries to the messages that the `live` checkpoints refer to. That
 * requires each checkpoint to list its individual messages. Otherwise the result is undefined, and entries stay whole.
 * Such lists are missing with machine version 3, and until a node makes its own first checkpoint after a start or an
 * install.
 */
export function entryCutter(live: readonly LiveEntries[]): EntryCutter | undefined {
  const all: LiveMessages[] = []
  for (const set of new Set(live)) {
    if (!(set instanceof LiveMessages && set.tracksMessages)) return undefined
    all.push(set)
  }
  const messages = (index: LogIndex): readonly Range[] => {
    const found = all.flatMap((references) => references.messages(index))
    return all.length === 1 ? found : normalizeRanges(found)
  }
  return {
    needed(index) {
      const needed = all.length === 1 ? all[0]!.count(index) : messages(index).reduce((sum, range) => sum + range[1], 0)
      // A count of 0 means that the entry was retained after the `live` checkpoints were made, so they do not list its
      // messages. Return undefined to keep the whole entry.
      return needed === 0 ? undefined : needed
    },
    cut(entry) {
      const ranges = messages(entry.index)
      if (ranges.length === 0) return entry
      const data = compactEntry(entry.data, ranges)
      return data === entry.data ? entry : { ...entry, data }
    },
  }
}
