/**
 * After a stream was lost or a link was replaced, a message may be offered to a destination that has got it by another
 * path. A runner therefore reads its destination, and recognizes a message by its id in the cluster where it was published.
 */
import { includesPoint } from '../../wire/model/links/term-history.ts'
import { endsOf } from '../../wire/model/stream.ts'
import type { FilterResult } from './cycle-filter.ts'
import { CLOCK_SKEW_MS } from './duplicates.ts'
import { decode, type Hop, hopOf, hopsIn, type Place } from './hops.ts'
import { type EndState, type LinkEnd, streamIdOf } from './link-end.ts'

const WORD_BITS = 32
/** A reading with more words begins again when the link has passed its oldest messages. */
const WORDS_MAX = 500_000

interface Reading {
  /** The reading holds until either stream has another identity or term. */
  readonly history: string
  /** The copies of messages from these clusters that have arrived since `sinceMs` are recorded. */
  readonly origins: ReadonlySet<string>
  readonly sinceMs: number
  /** A bitmap of their sequence numbers or offsets, by `wordOf`. */
  readonly words: Map<string, number>
  /** The destination has been read up to `offsets`, and has to be read up to `ends`. */
  offsets: number[]
  ends: readonly number[]
}

export class ArrivedMessages {
  readonly #destination: LinkEnd
  #reading: Reading | undefined

  constructor(destination: LinkEnd) {
    this.#destination = destination
  }

  /** Returns those of the results whose messages have arrived. `isShared`: other links lead into the destination. */
  async among(results: readonly FilterResult[], from: EndState, isShared: boolean): Promise<Set<FilterResult>> {
    const to = await this.#destination.state()
    const origins = results.map((each) => originOf(each, from))
    const reading = await this.#readingFor(origins, from, to)
    if (isShared) reading.ends = stableEndsOf(to)
    const { words, offsets, ends } = reading
    for await (const page of this.#destination.pages(to, offsets, ends)) {
      for (const message of page) {
        offsets[message.partition] = message.offset + 1
        const hops = hopsIn(decode(message))
        const [first] = hops
        if (first === undefined || !reading.origins.has(first[0]) || mayBeRepeated(hops, from, to)) continue
        words.set(wordOf(first), (words.get(wordOf(first)) ?? 0) | bitOf(first))
      }
    }
    reading.offsets = [...ends]
    return new Set(results.filter((_, i) => ((words.get(wordOf(origins[i]!)) ?? 0) & bitOf(origins[i]!)) !== 0))
  }

  /** Frees the memory of the last reading. */
  forget(): void {
    this.#reading = undefined
  }

  async #readingFor(hops: readonly Hop[], from: EndState, to: EndState): Promise<Reading> {
    const history = [from, to].map(({ identity, terms }) => `${identity} ${terms.at(-1)!.firstMs}`).join(' ')
    const neededMs = Math.max(0, Math.min(...hops.map((hop) => hop[3])) - CLOCK_SKEW_MS)
    const last = this.#reading
    const isOutgrown = last !== undefined && last.words.size > WORDS_MAX && last.sinceMs < neededMs - CLOCK_SKEW_MS
    const known = last?.history === history && !isOutgrown ? last : undefined
    const origins = new Set([...(known?.origins ?? []), ...hops.map(([cluster]) => cluster)])
    if (known?.origins.size === origins.size && known.sinceMs <= neededMs) return known
    // Times fall where a source has several partitions or origins. They must not cause a new reading for each page.
    const sinceMs = known === undefined ? neededMs : neededMs < known.sinceMs ? 0 : known.sinceMs
    const offsets = [...(await this.#destination.offsetsAt(sinceMs))]
    this.#reading = { history, origins, sinceMs, words: new Map(), offsets, ends: stableEndsOf(to) }
    return this.#reading
  }
}

/** Where the message was first stored. */
export function originOf({ message, decoded }: FilterResult, from: EndState): Hop {
  return hopsIn(decoded)[0] ?? hopOf(message, from)
}

/** A reset within an unchanged source asks for its messages again, except for those that it has brought back. */
function mayBeRepeated(hops: readonly Hop[], from: EndState, to: EndState): boolean {
  const [cluster, identity, , , place] = hops.at(-1)!
  if (cluster !== from.cluster || identity !== from.identity || hops.some(([each]) => each === to.cluster)) return false
  return place === undefined || (place[4] === streamIdOf(to.identity) && includesPoint(from.terms, place[3]))
}

function stableEndsOf({ partitions }: EndState): number[] {
  return partitions.map((each) => endsOf(each).stable)
}

/** A restored cluster uses ids and offsets again, but in other terms. */
function wordOf([cluster, identity, termFirstMs, , place]: Hop): string {
  if (place === undefined) return ''
  const series = place[5]?.[0] ?? `${streamIdOf(identity)} ${place[1]}`
  return `${cluster} ${termFirstMs} ${series} ${Math.floor(numberOf(place) / WORD_BITS)}`
}

/** 0 for a hop of release 0.4.0. */
function bitOf([, , , , place]: Hop): number {
  return place ? 1 << (numberOf(place) % WORD_BITS) : 0
}

function numberOf([, , offset, , , id]: Place): number {
  return id?.[1] ?? offset
}
