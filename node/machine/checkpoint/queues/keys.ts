/** The keys that are in use in queues, and the rate limiters of queues and keys, in a checkpoint. */
import type { KeysSnapshot } from '../../backlog/keys/key-snapshots.ts'
import { type Burst, RateLimiter } from '../../base/rate-limiter.ts'
import type { Queue } from '../../state/state.ts'
import { flag, integer, NEVER, queueById, real, text } from '../columns.ts'
import type { ChunkWriter } from '../format/chunk-writer.ts'
import { present } from '../format/errors.ts'
import type { Restoration } from '../restore.ts'
import { type Rows, TABLE_WORK } from '../rows.ts'
import type { Snapshot } from '../snapshot.ts'
import { concat, type Found } from '../snapshot-steps.ts'
import { type Sections, table } from '../table.ts'

export const keySections = {
  // There may be millions of keys, so they are not copied into a table, but written from a snapshot.
  keys: {
    ...table({
      columns: { key: text, queue: queueById, turn: integer, isThrottled: flag, checkMs: real },
      rows: () => [],
      restore({ key, queue, turn, isThrottled, checkMs }, into) {
        queue.backlog.restoreKey(key, turn, restoreLimiter(into, queue, isThrottled, checkMs))
      },
    }),
    snapshot: snapshotKeys,
  },
  /**
   * The recent deliveries that count against rate limits. `key` is 0 for the queue's own rate limiter, and n for that
   * of the queue's nth ordering key.
   */
  bursts: table({
    columns: { queue: queueById, key: integer, fromMs: real, untilMs: real, count: integer },
    *rows({ state }) {
      for (const queue of state.queues.values()) {
        let key = 0
        for (const { limiter } of concat<Pick<Queue, 'limiter'>>([queue], keysIfLimited(queue))) {
          if (limiter !== undefined) for (const burst of limiter.bursts) yield { ...burst, queue, key }
          key++
          yield undefined
        }
      }
    },
    restore: ({ queue, key, ...burst }, { bursts }) => present(bursts.get(queue)?.byNumber.get(key), 'key').push(burst),
  }),
} satisfies Sections

function keysIfLimited({ backlog }: Queue) {
  return backlog.keyed?.hasLimiters ? backlog.keys : []
}

type LimiterColumns = Pick<RateLimiter, 'isThrottled' | 'checkMs'>

interface QueueKeys {
  readonly queue: number
  readonly keys: KeysSnapshot
  readonly limiters: Map<string, LimiterColumns> | undefined
}

function* snapshotKeys({ state }: Snapshot): Found<Rows> {
  const queues: QueueKeys[] = []
  for (const queue of state.queues.values()) {
    let limiters: QueueKeys['limiters']
    for (const { key, limiter } of keysIfLimited(queue)) {
      limiters ??= new Map()
      if (limiter !== undefined) limiters.set(key, { isThrottled: limiter.isThrottled, checkMs: limiter.checkMs })
      yield undefined
    }
    const keys = queue.backlog.snapshotKeys()
    if (keys !== undefined) queues.push({ queue: queue.id, keys, limiters })
    yield undefined
  }
  yield new KeyRows(queues)
}

/** Encodes the ordering keys of all queues as the section `keys`, in the same format that `table` would produce. */
class KeyRows implements Rows {
  readonly #queues: readonly QueueKeys[]
  #at = 0

  constructor(queues: readonly QueueKeys[]) {
    this.#queues = queues
  }

  get isDone(): boolean {
    return this.#at === this.#queues.length
  }

  begin(): void {}

  write(out: ChunkWriter): void {
    const { queue, keys, limiters } = this.#queues[this.#at]!
    const { key, turn } = keys.next()
    const limiter = limiters?.get(key)
    out.text(key)
    out.number(queue)
    out.number(turn)
    out.number(Number(limiter?.isThrottled === true))
    out.number(limiter?.checkMs ?? NEVER)
    out.count(TABLE_WORK)
    if (keys.isDone) this.#at++
  }
}

/**
 * Restores the rate limiter of a queue or of an ordering key. Returns undefined if there is no limiter. The section
 * `bursts` adds the recent deliveries later. That section identifies a queue's limiters by the order of these calls.
 */
export function restoreLimiter(
  into: Restoration,
  queue: Queue,
  isThrottled: boolean,
  checkMs: number,
): RateLimiter | undefined {
  const all = into.bursts.getOrInsertComputed(queue, () => ({ count: 0, byNumber: new Map<number, Burst[]>() }))
  const number = all.count++
  if (checkMs === NEVER) return undefined
  const bursts: Burst[] = []
  all.byNumber.set(number, bursts)
  return new RateLimiter(bursts, isThrottled, checkMs)
}
