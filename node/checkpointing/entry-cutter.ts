/**
 * Lets a compaction or a backup remove single messages from a log entry. It keeps those that some checkpoint in use
 * refers to. All others were settled or dropped in the committed history.
 */

import type { LogIndex } from '../../raft/index.ts'
import { compactEntry, LiveMessages, normalizeRanges, type Range } from '../machine/index.ts'
import type { EntryCutter, LiveEntries } from '../storage/group/held-entries.ts'

/**
 * Returns the object that removes from old log entries the messages which none of the `live` checkpoints refers to.
 * Returns undefined, so that entries stay whole, if one of these checkpoints lists only entries and not single
 * messages. That is so with machine version 3, and until a node makes its own first checkpoint after a start or an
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
      // A count of 0 means that these checkpoints do not list the entry, because it was retained later. Keep it whole.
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
