/**
 * The bindings that this client itself created with `queue.bind`. An application that binds a queue to several patterns
 * and subscribes with one of them expects the messages of all these bindings, so they are dispatched to its
 * subscriptions too.
 */
import { topicMatches } from '../../wire/model/topic-match.ts'

export class OwnBindings {
  readonly #byQueue = new Map<string, Set<string>>()
  readonly #onChange: (queue: string) => void

  constructor(onChange: (queue: string) => void) {
    this.#onChange = onChange
  }

  add(queue: string, pattern: string): void {
    const patterns = this.#byQueue.get(queue)
    if (patterns === undefined) this.#byQueue.set(queue, new Set([pattern]))
    else patterns.add(pattern)
    this.#onChange(queue)
  }

  remove(queue: string, pattern: string): void {
    const patterns = this.#byQueue.get(queue)
    if (patterns?.delete(pattern) !== true) return
    if (patterns.size === 0) this.#byQueue.delete(queue)
    this.#onChange(queue)
  }

  /** Removes the bindings of a deleted queue. */
  forget(queue: string): void {
    if (this.#byQueue.delete(queue)) this.#onChange(queue)
  }

  /** Returns a binding that matches the topic, if there is one. */
  matching(queue: string, topic: string): string | undefined {
    for (const pattern of this.#byQueue.get(queue) ?? []) if (topicMatches(pattern, topic)) return pattern
    return undefined
  }
}
