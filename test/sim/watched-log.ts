/** Wraps a member's log and reports its writes, syncs and reads to the oracle. It changes no data. */
import type { LogStorage, NodeId } from '../../raft/index.ts'
import type { Trace } from '../simulation/trace.ts'
import type { Oracle } from './oracle.ts'

export interface WatchedLog {
  readonly id: NodeId
  readonly log: LogStorage
  readonly oracle: Oracle
  readonly trace: Trace
  /** Whether the process that opened the log still runs. Completions after its exit are ignored. */
  readonly isAlive: () => boolean
  /** Called when a write begins. */
  readonly onWriting: () => void
}

export function watchedLog({ id, log, oracle, trace, isAlive, onWriting }: WatchedLog): LogStorage {
  const model = oracle.model(id)
  const resolved = () => {
    if (isAlive()) model.resolved()
  }
  return {
    recovered: () => log.recovered(),
    append: (batch) => {
      const { hardState, entries } = batch
      trace.note('append', id, hardState?.term, hardState?.vote, entries[0]?.index, entries.length)
      oracle.onAppend(id, batch)
      onWriting()
      return log.append(batch).then(resolved)
    },
    read: async (from, bytesMax) => {
      const { truncations } = model
      const entries = await log.read(from, bytesMax)
      if (isAlive()) oracle.onRead(id, entries, truncations)
      return entries
    },
    reset: (base) => {
      trace.note('reset', id, base.index, base.term)
      oracle.onReset(id, base)
      onWriting()
      return log.reset(base).then(resolved)
    },
  }
}
