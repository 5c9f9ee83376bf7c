/**
 * Several links into one stream may each bring back a message that its cluster has lost. A runner therefore reads which
 * messages have returned to its destination, and deduplication ids cover the batches that are in flight.
 */
import { endsOf } from '../../wire/model/stream.ts'
import type { Passage } from './cycle-filter.ts'
import { decode, type Hop, hopsIn } from './hops.ts'
import { type EndState, type LinkEnd, streamIdOf } from './link-end.ts'

const WORD_BITS = 32

export class ReturnedMessages {
  readonly #destination: LinkEnd
  /** A bitmap of the offsets at which the returned messages were first stored, by `wordOf`. */
  readonly #words = new Map<string, number>()
  /** The destination has been read from this time on, up to these offsets. */
  #read: { readonly history: string; readonly sinceMs: number; readonly ends: readonly number[] } | undefined

  constructor(destination: LinkEnd) {
    this.#destination = destination
  }

  /** Returns the passages, with those filtered whose messages are back already. */
  async filter(passages: readonly Passage[], to: EndState): Promise<Passage[]> {
    const times = passages.flatMap(({ isFiltered, returnsTo }) => (returnsTo && !isFiltered ? returnsTo[3] : []))
    await this.#readSince(Math.min(...times), to)
    const isBack = (hop: Hop) => ((this.#words.get(wordOf(hop)) ?? 0) & bitOf(hop)) !== 0
    return passages.map((each) => (each.returnsTo && isBack(each.returnsTo) ? { ...each, isFiltered: true } : each))
  }

  async #readSince(sinceMs: number, to: EndState): Promise<void> {
    const history = `${to.identity} ${to.terms.at(-1)!.firstMs}`
    const known = this.#read?.history === history && this.#read.sinceMs <= sinceMs ? this.#read : undefined
    if (known === undefined) {
      this.#read = undefined
      this.#words.clear()
    }
    const ends = to.partitions.map((each) => endsOf(each).stable)
    for await (const page of this.#destination.pages(
      to,
      known?.ends ?? (await this.#destination.offsetsAt(sinceMs)),
      ends,
    )) {
      for (const message of page) {
        const hop = hopsIn(decode(message)).find(([cluster]) => cluster === to.cluster)
        if (hop !== undefined) this.#words.set(wordOf(hop), (this.#words.get(wordOf(hop)) ?? 0) | bitOf(hop))
      }
    }
    this.#read = { history, sinceMs: known?.sinceMs ?? sinceMs, ends }
  }
}

/** The deduplication id of a returning copy. It has the destination's identity, since the next restore loses it again. */
export function returnIdOf(hop: Hop, to: EndState): string | undefined {
  return hop[4] && `link ${to.identity} ${wordOf(hop)} ${bitOf(hop)}`
}

function wordOf([, identity, termFirstMs, , place]: Hop): string {
  return place ? `${streamIdOf(identity)} ${termFirstMs} ${place[1]} ${Math.floor(place[2] / WORD_BITS)}` : ''
}

/** 0 for a hop without an offset. */
function bitOf([, , , , place]: Hop): number {
  return place ? 1 << (place[2] % WORD_BITS) : 0
}
