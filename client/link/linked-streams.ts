/**
 * Decides whether a copy follows the bindings of a stream that has a link of its own from the same cluster. It does
 * unless the source of that link has the message too. The runner learns of such streams from the destination, which
 * rejects a copy without a decision (ADR 60).
 */
import { MeshError } from '../../wire/errors.ts'
import { limits } from '../../wire/limits.ts'
import { decisionOf, undecidedStreamIn } from '../../wire/model/links/marker.ts'
import { matchesAny, topicOf } from './copy.ts'
import { storedIn } from './duplicates.ts'
import type { EndState, LinkEnd, StoredMessage } from './link-end.ts'
import type { OtherLinks } from './other-links.ts'
import { isRefusal, Stop } from './stop.ts'

export class LinkedStreams {
  readonly #source: LinkEnd
  readonly #destination: LinkEnd
  readonly #others: OtherLinks
  /** The bindings of the streams that the destination has named. */
  readonly #bindings = new Map<string, readonly string[]>()

  constructor(source: LinkEnd, destination: LinkEnd, others: OtherLinks) {
    this.#source = source
    this.#destination = destination
    this.#others = others
  }

  /** Returns whether the error asks for a decision, which the next batch will have. */
  async learnFrom({ message }: MeshError): Promise<boolean> {
    const stream = undecidedStreamIn(message)
    if (stream === undefined) return false
    const state = await this.#destination
      .sibling(stream)
      .state()
      .catch((error: unknown) => {
        if (!isRefusal(error)) throw error
      })
    this.#bindings.set(stream, state?.bindings ?? ['#'])
    this.#others.forget()
    return true
  }

  /** Returns a function that gives the attribute `linkSource` for each of these messages. */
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
      for (const { stream: source } of links) {
        if (lacking.length > 0) lacking = source === from.stream ? [] : await this.#lackingIn(source, stream, lacking)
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

  /** Returns the messages that the link from `source` into `stream` does not carry. */
  async #lackingIn(source: string, stream: string, messages: StoredMessage[]): Promise<StoredMessage[]> {
    const end = this.#source.sibling(source)
    try {
      const state = await end.state()
      const unbound = messages.filter(({ row }) => !matchesAny(state.bindings, row.topic))
      // A stream also has the messages that were appended to it, and those of its former bindings.
      const stored = await storedIn(end, state, unbound)
      return unbound.filter((each) => !stored.has(each))
    } catch (error) {
      if (!isRefusal(error)) throw error
      // That link has stopped, and may have copied the messages.
      if (error.code === 'NotFound') return []
      const cause = `'${stream}' is bound to this link's topics, and may get the same messages from '${source}'`
      throw new Stop('setup', `${cause} (${error.message}); let the runner read '${source}', or unbind '${stream}'`)
    }
  }
}
