/** The state that resident keys need besides their rows: the stored scripts, and the conversions in progress. */
import type { Values } from '../../../redis-keyspace/values/value.ts'
import { type State, timerFor } from '../../state/state.ts'
import { FailingScripts } from './failing-scripts.ts'
import { ScriptDigest } from './script-digest.ts'
import { ScriptStore } from './script-store.ts'

/** A queue or stream whose content is being copied into memory. Redis commands cannot change it meanwhile. */
export interface Conversion {
  /** The key's version when the conversion began. If it changes, the conversion begins again. */
  readonly version: string
  /** The in-memory copy, with the elements that the adapter has sent so far. */
  readonly value: Values['list' | 'stream']
  /** The memory that is reserved for the whole value. */
  readonly reservedBytes: number
  /** The machine time at which the conversion is dropped, unless another piece arrives. */
  readonly untilMs: number
}

export class ResidentState {
  readonly scripts = new ScriptStore()
  readonly scriptDigest = new ScriptDigest()
  readonly failingScripts = new FailingScripts()
  /** The queues and streams that are being copied into memory, by name. */
  readonly conversions = new Map<string, Conversion>()
  /** Fires when the first of the conversions stalls. */
  readonly conversionExpiry = timerFor({ type: 'conversionExpiry' }, 0)
  /** Until this machine time, pipelines count as expensive entries (ADR 58), because a recent one was. */
  expensiveUntilMs = 0

  get reservedBytes(): number {
    let bytes = 0
    if (this.conversions.size > 0) for (const { reservedBytes } of this.conversions.values()) bytes += reservedBytes
    return bytes
  }
}

export function residentOf(state: State): ResidentState {
  return state.protocols.resident as ResidentState
}
