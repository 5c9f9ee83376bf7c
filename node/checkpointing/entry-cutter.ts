/**
 * Determines for compactions which messages of an entry are needed: those that some checkpoint in use refers to. All
 * others were settled or dropped in the committed history.
 */

import type { LogIndex } from '../../raft/index.ts'
import { compactEntry, LiveMessages, normalizeRuns, type Range } from '../machine/index.ts'
import type { EntryCutter, LiveEntries } from '../storage/group/held-entries.ts'

/**
 * Returns undefined if some checkpoint does not list its messages. This is so until a node makes the first checkpoint
 * of its own after a start or an install, and with machine version 3.
 */
export function entryCutter(live: readonly LiveEntries[]): EntryCutter | undefined {
  const all: LiveMessages[] = []
  for (const set of new Set(live)) {
    if (!(set instanceof LiveMessages && set.tracksMessages)) return undefined
    all.push(set)
  }
  const messages = (index: LogIndex): readonly Range[] => {
    const found = all.flatMap((references) => references.messages(index))
    return all.length === 1 ? found : normalizeRuns(found)
  }
  return {
    needed(index) {
      const needed = all.length === 1 ? all[0]!.count(index) : messages(index).reduce((sum, run) => sum + run[1], 0)
      // 0: the entry was compacted after these checkpoints were made.
      return needed === 0 ? undefined : needed
    },
    cut(entry) {
      const runs = messages(entry.index)
      if (runs.length === 0) return entry
      const data = compactEntry(entry.data, runs)
      return data === entry.data ? entry : { ...entry, data }
    },
  }
}
