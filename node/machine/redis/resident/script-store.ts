/** The sources of Lua scripts. They are replicated state, so that EVALSHA works at every node and after a restart. */

import { userNameOf } from '../../../../wire/model/permissions/principal.ts'

const SCRIPTS_MAX = 2_000
const BYTES_MAX = 16 * 1024 * 1024
/** A script is never evicted within this time of its last use, so that a client can rely on SCRIPT EXISTS. */
export const SCRIPT_KEPT_MS = 3_600_000
/** The share of the store that EVAL may fill. The rest is for SCRIPT LOAD, whose clients cannot do without the store. */
const EVAL_SHARE = 0.75
/** The share of the store that the scripts of one user may fill. */
const USER_SHARE = 0.5

export interface StoredScript {
  readonly sha: string
  readonly source: string
  /** The user who stored the script. */
  readonly user: string
  /** The machine time at which the script was last run or checked. */
  usedMs: number
  calls: number
  /** The work of all calls together, in the units of the meter. */
  units: number
}

export class ScriptStore {
  /** The scripts by their SHA-1, in the order in which they were stored. */
  readonly bySha = new Map<string, StoredScript>()

  /** Adds a script, and evicts the least recently used ones as needed. Returns false if that cannot make room. */
  add(script: StoredScript, isLoad: boolean): boolean {
    const share = isLoad ? 1 : EVAL_SHARE
    const isOwn = ({ user }: StoredScript) => userNameOf(user) === userNameOf(script.user)
    const hasUserRoom = script.user === '' || this.#makeRoom(script, share * USER_SHARE, isOwn)
    if (!hasUserRoom || !this.#makeRoom(script, share, () => true)) return false
    this.bySha.set(script.sha, script)
    return true
  }

  #makeRoom({ source, usedMs }: StoredScript, share: number, counts: (script: StoredScript) => boolean): boolean {
    const counted = [...this.bySha.values()].filter(counts)
    let count = counted.length + 1
    let bytes = counted.reduce((sum, each) => sum + each.source.length, source.length)
    const fits = () => count <= share * SCRIPTS_MAX && bytes <= share * BYTES_MAX
    if (fits()) return true
    const unused = counted.filter((each) => each.usedMs + SCRIPT_KEPT_MS <= usedMs)
    for (const evicted of unused.sort((a, b) => a.usedMs - b.usedMs)) {
      this.bySha.delete(evicted.sha)
      count--
      bytes -= evicted.source.length
      if (fits()) return true
    }
    return false
  }
}
