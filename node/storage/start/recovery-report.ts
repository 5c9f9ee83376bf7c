/**
 * The damage that recovery found in the log. open-storage.ts decides from this report what to do, and the node logs it
 * for operators.
 */
import type { Entry } from '../../../raft/index.ts'

/**
 * Bytes of an incomplete write at the end of the log, which recovery discards. Whether they had been synced is unknown.
 */
export interface Leftover {
  readonly file: string
  readonly offset: number
  readonly bytes: number
}

/** Synced data that is gone or altered. */
export interface LogDamage {
  readonly file: string
  /** Where the damage is, in bytes from the start of the file. */
  readonly offset: number
  readonly what: string
}

export interface RecoveryReport {
  readonly torn?: Leftover
  /**
   * The damage that no earlier start has reported, or all damage if data may be lost. It lists at most `damagesMax`
   * locations.
   */
  readonly damages: readonly LogDamage[]
  /** Whether synced data may be lost: entries above the checkpoint, or Raft's term and vote. */
  readonly forgets: boolean
  /** The newest membership entry that was seen anywhere in the group's log. */
  readonly membership?: Entry
}

/**
 * The most damaged locations that recovery reports. Without a limit, a file of garbage would give one for every sector.
 */
export const damagesMax = 64
