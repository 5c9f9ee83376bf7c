/**
 * The dead letters among the ready lists of a queue. There is one list for each source queue and reason, so dead
 * letters can be counted and redriven by source without a scan. Each TTL also has its own list, so the first message of
 * a list expires first.
 */
import { type DeathReason, deathReasons } from '../../../wire/frames/deliver.ts'
import type { MessageMetadata } from './message-metadata.ts'
import { byOrder, type MessageRun } from './order-key.ts'
import type { ReadyLists } from './ready-lists.ts'

export interface DeadLetterCount {
  /** The queue that the messages came from. */
  readonly queue: string
  readonly reason: DeathReason
  readonly messages: number
}

const PREFIX = 'dead'

/** The key of the list for this dead letter. */
export function deadLetterKey({ deaths, ttlMs }: MessageMetadata): string {
  return prefixOf(deaths[0]!.queue, deaths[0]!.reason) + ttlMs
}

export class DeadLetterLists {
  readonly #lists: ReadyLists

  constructor(lists: ReadyLists) {
    this.#lists = lists
  }

  /** Returns the oldest message that came from this queue, for this reason if one is given. */
  firstOf(origin: string, reason: DeathReason | undefined): MessageRun | undefined {
    const key = this.#oldestList(origin, reason)
    return key === undefined ? undefined : this.#lists.firstOf(key)
  }

  /** Takes that message, and those that follow it directly, at most `most` in all. There must be one. */
  takeOf(origin: string, reason: DeathReason | undefined, most: number): MessageRun {
    return this.#lists.takeOf(this.#oldestList(origin, reason)!, most)
  }

  /** Returns the next queue that dead letters came from, in the order of names. */
  originAfter(origin: string): string | undefined {
    // Reasons consist of letters, which sort before '~'. Queue names contain no spaces.
    const [prefix, next] = (this.#lists.keyAfter(origin === '' ? PREFIX : `${PREFIX} ${origin} ~`) ?? '').split(' ')
    return prefix === PREFIX ? next : undefined
  }

  /** In the order of names and reasons. */
  counts(): DeadLetterCount[] {
    const counts: DeadLetterCount[] = []
    for (let queue = this.originAfter(''); queue !== undefined; queue = this.originAfter(queue)) {
      for (const reason of deathReasons) {
        const messages = [...this.#keysOf(queue, reason)].reduce((sum, key) => sum + this.#lists.lengthOf(key), 0)
        if (messages > 0) counts.push({ queue, reason, messages })
      }
    }
    return counts
  }

  #oldestList(origin: string, reason: DeathReason | undefined): string | undefined {
    let oldest: { readonly key: string; readonly first: MessageRun } | undefined
    for (const each of reason === undefined ? deathReasons : [reason]) {
      for (const key of this.#keysOf(origin, each)) {
        const first = this.#lists.firstOf(key)!
        if (oldest === undefined || byOrder(first, oldest.first) < 0) oldest = { key, first }
      }
    }
    return oldest?.key
  }

  *#keysOf(origin: string, reason: DeathReason): IterableIterator<string> {
    const prefix = prefixOf(origin, reason)
    let key = this.#lists.keyAfter(prefix)
    for (; key?.startsWith(prefix); key = this.#lists.keyAfter(key)) yield key
  }
}

function prefixOf(origin: string, reason: DeathReason): string {
  return `${PREFIX} ${origin} ${reason} `
}
