/**
 * Finds the messages that a link's destination already has. After a stream was lost or a link was replaced, a message
 * may have reached the destination by another path. So the link's runner scans the destination, and recognizes each
 * message by the id that it had in the cluster where it was published.
 */
import { includesPoint } from '../../wire/model/links/term-history.ts'
import { endsOf } from '../../wire/model/stream.ts'
import type { FilterResult } from './cycle-filter.ts'
import { CLOCK_SKEW_MS } from './duplicates.ts'
import { decode, type Hop, hopOf, hopsIn, type Place } from './hops.ts'
import { type EndState, type LinkEnd, streamIdOf } from './link-end.ts'

const WORD_BITS = 32
/**
 * The size limit, in 32-bit words, of the bitmap that records which messages the destination has. Above this size the
 * bitmap is rebuilt, as soon as the link has moved past the oldest messages in it.
 */
const WORDS_MAX = 500_000

interface Reading {
  /** The identities and Raft terms of source and destination. If they change, the destination is scanned again. */
  readonly history: string
  /** The scan of the destination covers the messages stored since `sinceMs` that were published in these clusters. */
  readonly origins: ReadonlySet<string>
  readonly sinceMs: number
  /** A bitmap of the messages found in the destination, by original sequence number or offset. See `wordOf`. */
  readonly words: Map<string, number>
  /** The scan of the destination has reached `offsets`, and must continue up to `ends`. */
  offsets: number[]
  ends: readonly number[]
}

export class ArrivedMessages {
  readonly #destination: LinkEnd
  #reading: Reading | undefined

  constructor(destination: LinkEnd) {
    this.#destination = destination
  }

  /** Returns the messages that the destination stream already has. `isShared` means that other links also write it. */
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
    // With several partitions or origin clusters, a later page may have older messages than the last scan covers. The
    // destination is then scanned once from its beginning, to avoid a new scan for each such page.
    const sinceMs = known === undefined ? neededMs : neededMs < known.sinceMs ? 0 : known.sinceMs
    const offsets = [...(await this.#destination.offsetsAt(sinceMs))]
    this.#reading = { history, origins, sinceMs, words: new Map(), offsets, ends: stableEndsOf(to) }
    return this.#reading
  }
}

/** Returns where and when the message was first stored, before any link copied it. */
export function originOf({ message, decoded }: FilterResult, from: EndState): Hop {
  return hopsIn(decoded)[0] ?? hopOf(message, from)
}

/**
 * Whether a link may copy a message again after a reset, although the destination already has it. Three conditions must
 * hold: the existing copy came from the link's present source, the source was not rolled back since, and the message
 * had never been in the destination's cluster before that copy.
 */
function mayBeRepeated(hops: readonly Hop[], from: EndState, to: EndState): boolean {
  const [cluster, identity, , , place] = hops.at(-1)!
  if (cluster !== from.cluster || identity !== from.identity || hops.some(([each]) => each === to.cluster)) return false
  return place === undefined || (place[4] === streamIdOf(to.identity) && includesPoint(from.terms, place[3]))
}

function stableEndsOf({ partitions }: EndState): number[] {
  return partitions.map((each) => endsOf(each).stable)
}

/**
 * The bitmap of arrived messages is a map of 32-bit words. Returns the key of the word that has this message's bit. The
 * key includes the Raft term, because a restored cluster reuses message ids and offsets.
 */
function wordOf([cluster, identity, termFirstMs, , place]: Hop): string {
  if (place === undefined) return ''
  const series = place[5]?.[0] ?? `${streamIdOf(identity)} ${place[1]}`
  return `${cluster} ${termFirstMs} ${series} ${Math.floor(numberOf(place) / WORD_BITS)}`
}

/**
 * Returns a message's bit mask in the bitmap of arrived messages. Returns 0 if release 0.4.0 copied the message,
 * because that release did not record its original offset.
 */
function bitOf([, , , , place]: Hop): number {
  return place ? 1 << (numberOf(place) % WORD_BITS) : 0
}

function numberOf([, , offset, , , id]: Place): number {
  return id?.[1] ?? offset
}
