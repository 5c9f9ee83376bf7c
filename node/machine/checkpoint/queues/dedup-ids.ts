/**
 * The dedup ids in a checkpoint, in the order of their expiry.
 *
 *     head   due time of the expiry timer | `Sweep.timeMs`, or infinity if no sweep is running | `Sweep.left`
 *     row    dedup key | session | sequence | expiry time | owner code | [partition | offset] | [user name]
 *
 * A sweep is the garbage collection of released ids. Session and sequence identify the first message with the id.
 * The owner code is SAME_USER, OTHER_USER or IS_RELEASED. The user name is present only for OTHER_USER. For an append
 * to a stream, HAS_OFFSET is added to the owner code, and the partition and offset are present.
 *
 * The sweep and the owner code are stored since machine version 5, and the offsets of appends since version 6.
 */

import { RELEASED } from '../../state/dedup/accounts.ts'
import type { IdsSnapshot, Sweep } from '../../state/dedup/ids.ts'
import { DedupKey } from '../../state/dedup/key.ts'
import type { State } from '../../state/state.ts'
import type { ChunkReader } from '../format/chunk-reader.ts'
import type { ChunkWriter } from '../format/chunk-writer.ts'
import { CheckpointFormatError } from '../format/errors.ts'
import { type Rows, TABLE_WORK } from '../rows.ts'
import type { Sections } from '../table.ts'

/**
 * The owner code of a dedup id whose user is the last one written in this chunk. If none was written, it has no user.
 */
const SAME_USER = 0
const OTHER_USER = 1
const IS_RELEASED = 2
const HAS_OFFSET = 4

export const dedupSections = {
  dedup: {
    snapshot: ({ state }) => (state.dedup.size === 0 ? [] : [new DedupRows(state)]),
    restore: (from, rows, { state }) => restoreDedupIds(state, rows, from),
  },
} satisfies Sections

function hasOwners({ rules }: State): boolean {
  return rules.hasQuotas || rules.releasesDedupIds
}

class DedupRows implements Rows {
  readonly #timerMs: number
  readonly #sweep: Sweep | undefined
  readonly #ids: IdsSnapshot
  readonly #hasOwners: boolean
  #user = ''

  constructor(state: State) {
    this.#timerMs = state.dedupExpiry.atMs
    this.#sweep = state.dedup.sweep
    this.#ids = state.dedup.snapshot()
    this.#hasOwners = hasOwners(state)
  }

  get isDone(): boolean {
    return this.#ids.left === 0
  }

  begin(out: ChunkWriter): void {
    out.number(this.#timerMs)
    if (!this.#hasOwners) return
    out.number(this.#sweep?.timeMs ?? Number.POSITIVE_INFINITY)
    out.number(this.#sweep?.left ?? 0)
    this.#user = ''
  }

  write(out: ChunkWriter): void {
    const { name, session, sequence, appended, untilMs, user, isReleased } = this.#ids.next()
    out.encodedText(name)
    out.number(session)
    out.number(sequence)
    out.number(untilMs)
    out.count(TABLE_WORK)
    if (!this.#hasOwners) return
    const owner = isReleased ? IS_RELEASED : user === this.#user ? SAME_USER : OTHER_USER
    out.number(owner + (appended === undefined ? 0 : HAS_OFFSET))
    if (appended !== undefined) {
      out.number(appended.partition)
      out.number(appended.offset)
    }
    if (owner !== OTHER_USER) return
    out.text(user)
    this.#user = user
  }
}

function restoreDedupIds(state: State, rows: number, from: ChunkReader): void {
  const { dedup, dedupExpiry, timers, timeMs } = state
  const timerMs = from.number()
  if (timerMs !== Number.POSITIVE_INFINITY) timers.set(dedupExpiry, timerMs)
  if (hasOwners(state)) {
    const sweep = { timeMs: from.number(), left: from.integer() }
    dedup.sweep = sweep.timeMs === Number.POSITIVE_INFINITY ? undefined : sweep
  }
  let user = ''
  for (let row = 0; row < rows; row++) {
    const name = new DedupKey(from.text())
    const [session, sequence] = [from.integer(), from.integer()]
    const untilMs = from.number()
    const flags = hasOwners(state) ? from.integer() : SAME_USER
    const hasOffset = state.rules.keepsOffsets && flags >= HAS_OFFSET
    const owner = hasOffset ? flags - HAS_OFFSET : flags
    const appended = hasOffset ? { partition: from.integer(), offset: from.integer() } : undefined
    const first = { session, sequence, appended }
    if (owner > IS_RELEASED) throw new CheckpointFormatError('a dedup id has an owner of no known kind')
    if (owner === OTHER_USER) user = from.text()
    dedup.add(name, first, untilMs, timeMs, owner === IS_RELEASED ? RELEASED : dedup.accounts.open(user, name.queue))
  }
}
