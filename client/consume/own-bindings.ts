/**
 * The bindings that this client itself created with `queue.bind`. An application that binds a queue to several patterns
 * and subscribes with one of them expects the messages of all these bindings, so they are dispatched to its
 * subscriptions too.
 */
import { MeshError } from '../../wire/errors.ts'
import { topicMatches } from '../../wire/model/topic-match.ts'

export class OwnBindings {
  /** For each queue and pattern, the number of bind commands that were applied or may have been. */
  readonly #byQueue = new Map<string, Map<string, { commands: number }>>()
  readonly #onChange: (queue: string) => void

  constructor(onChange: (queue: string) => void) {
    this.#onChange = onChange
  }

  /**
   * Records the binding, and then sends its command. Messages may arrive through the binding before the command's
   * outcome does, and must already be dispatched to the subscriptions. The binding is removed again if every command
   * for it was rejected.
   */
  async add(queue: string, pattern: string, send: () => Promise<unknown>): Promise<void> {
    const patterns = this.#byQueue.get(queue) ?? new Map<string, { commands: number }>()
    const binding = patterns.get(pattern) ?? { commands: 0 }
    binding.commands++
    this.#byQueue.set(queue, patterns.set(pattern, binding))
    this.#onChange(queue)
    try {
      await send()
    } catch (error) {
      if (error instanceof MeshError && error.outcome === 'not-applied') binding.commands--
      // The queue may have been deleted and bound anew meanwhile.
      if (binding.commands === 0 && this.#byQueue.get(queue)?.get(pattern) === binding) this.remove(queue, pattern)
      throw error
    }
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
    for (const pattern of this.#byQueue.get(queue)?.keys() ?? []) if (topicMatches(pattern, topic)) return pattern
    return undefined
  }
}
