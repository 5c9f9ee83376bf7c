/**
 * When a link copies a message, bindings may route the copy to further streams. Such a stream may have its own link
 * from the same source cluster. This file decides whether that stream gets the copy: it does, unless its own link also
 * copies the message. The destination rejects a copy that lacks this decision, and names the stream in its error
 * (ADR 54).
 */
import { MeshError } from '../../wire/errors.ts'
import { limits } from '../../wire/limits.ts'
import { decisionOf, undecidedStreamIn } from '../../wire/model/links/marker.ts'
import { matchesAny, topicOf } from './copy.ts'
import type { EndState, LinkEnd, StoredMessage } from './link-end.ts'
import type { OtherLinks } from './other-links.ts'
import { ignoreRefusal } from './stop.ts'

export class LinkedStreams {
  readonly #destination: LinkEnd
  readonly #others: OtherLinks
  readonly #bindings = new Map<string, readonly string[]>()

  constructor(destination: LinkEnd, others: OtherLinks) {
    this.#destination = destination
    this.#others = others
  }

  /**
   * The destination rejects a copied message if the link has not said whether a bound stream should get it too. For
   * that error, this method records the stream so that the retry can decide, and returns true.
   */
  async learnFrom({ message }: MeshError): Promise<boolean> {
    const stream = undecidedStreamIn(message)
    if (stream === undefined) return false
    const state = await this.#destination.sibling(stream).state().catch(ignoreRefusal)
    this.#bindings.set(stream, state?.bindings ?? ['#'])
    this.#others.forget()
    return true
  }

  /** Decides which bound streams get each message. The returned function encodes that as the attribute `linkSource`. */
  async decide(messages: readonly StoredMessage[], from: EndState, to: EndState) {
    const decisions = new Map<StoredMessage, string>()
    const following = new Set<StoredMessage>()
    for (const [stream, bindings] of this.#bindings) {
      const links = await this.#others.into(stream, from.cluster)
      if (links.length === 0) {
        this.#bindings.delete(stream)
        await this.#others.pruneMarkers()
        continue
      }
      const arriving = messages.filter(({ row }) => matchesAny(bindings, topicOf(row, from.stream, to.stream)))
      let lacking = arriving
      for (const link of links) {
        const carried = await this.#others.carriedBy(link, lacking, from)
        lacking = lacking.filter((each) => !carried.has(each))
      }
      const follows = new Set(lacking)
      for (const each of arriving)
        decisions.set(each, (decisions.get(each) ?? '') + decisionOf(stream, follows.has(each)))
      for (const each of lacking) following.add(each)
    }
    return (message: StoredMessage): string => {
      const text = `${from.cluster} ${decisions.get(message) ?? ''}`
      if (text.length <= limits.nameBytesMax) return text
      if (!following.has(message)) return from.cluster
      throw new MeshError('LimitExceeded', 'too many streams with links from this cluster are bound to its topic')
    }
  }
}
