/**
 * The dead letters among the ready lists of a queue. There is one list for each source queue and reason, so dead
 * letters can be counted and redriven by source without a scan. Each TTL also has its own list, so the first message of
 * a list expires first.
 */

import { type DeathReason, deathReasons } from '../../../wire/frames/deliver.ts'
import type { DeadLetterCount } from '../../../wire/frames/queries.ts'
import type { MessageMetadata } from './message-metadata.ts'
import { byOrder, type MessageRange } from './order-key.ts'
import type { ReadyLists } from './ready-lists.ts'

const PREFIX = 'dead'

export function deadLetterKey({ deaths, ttlMs }: MessageMetadata): string {
  return prefixOf(deaths[0]!.queue, deaths[0]!.reason) + ttlMs
}

export class DeadLetterLists {
  readonly #all: readonly ReadyLists[]

  constructor(all: readonly ReadyLists[]) {
    this.#all = all
  }

  firstOf(origin: string, reason: DeathReason | undefined): MessageRange | undefined {
    let oldest: MessageRange | undefined
    for (const each of reason === undefined ? deathReasons : [reason]) {
      for (const [lists, key] of this.#listsOf(origin, each)) {
        const first = lists.firstOf(key)!
        if (oldest === undefined || byOrder(first, oldest) < 0) oldest = first
      }
    }
    return oldest
  }

  /**
   * Steps through the source queues of the dead letters in name order: returns the source queue after `origin`. An
   * empty `origin` gives the first source queue.
   */
  originAfter(origin: string): string | undefined {
    // List keys have the form `dead QUEUE REASON TTL`. Build a string that sorts just after all list keys of the queue
    // `origin`. This works because '~' sorts after the letters of any reason, and queue names contain no spaces.
    const after = origin === '' ? PREFIX : `${PREFIX} ${origin} ~`
    const [key = ''] = this.#all.flatMap((lists) => lists.keyAfter(after) ?? []).sort()
    const [prefix, next] = key.split(' ')
    return prefix === PREFIX ? next : undefined
  }

  get total(): number {
    return this.counts().reduce((sum, { messages }) => sum + messages, 0)
  }

  /** Counts the dead letters for each source queue and reason, sorted by the name of the queue and then by reason. */
  counts(): DeadLetterCount[] {
    const counts: DeadLetterCount[] = []
    for (let queue = this.originAfter(''); queue !== undefined; queue = this.originAfter(queue)) {
      for (const reason of deathReasons) {
        const messages = [...this.#listsOf(queue, reason)].reduce((sum, [lists, key]) => sum + lists.lengthOf(key), 0)
        if (messages > 0) counts.push({ queue, reason, messages })
      }
    }
    return counts
  }

  *#listsOf(origin: string, reason: DeathReason): IterableIterator<readonly [lists: ReadyLists, key: string]> {
    const prefix = prefixOf(origin, reason)
    for (const lists of this.#all) {
      for (let key = lists.keyAfter(prefix); key?.startsWith(prefix); key = lists.keyAfter(key)) yield [lists, key]
    }
  }
}

function prefixOf(origin: string, reason: DeathReason): string {
  return `${PREFIX} ${origin} ${reason} `
}
