/**
 * Tracks the bindings that this client has created with `queue.bind`. An application may bind a queue to several
 * patterns, and subscribe with only one of them. It still expects the messages of all these bindings, so the client
 * passes them to the queue's subscriptions too.
 */
import { MeshError } from '../../wire/errors.ts'
import { topicMatches } from '../../wire/model/topic-match.ts'

export class OwnBindings {
  /**
   * For each queue and pattern, a token for each bind command that may be in effect. These are the last successful
   * command, and all later commands that have not been rejected.
   */
  readonly #byQueue = new Map<string, Map<string, Set<symbol>>>()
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
    const patterns = this.#byQueue.get(queue) ?? new Map<string, Set<symbol>>()
    const [earlier, command] = [this.#commandsOf(queue, pattern), Symbol(pattern)]
    this.#byQueue.set(queue, patterns.set(pattern, new Set([...earlier, command])))
    this.#onChange(queue)
    try {
      await send()
      this.#drop(queue, pattern, earlier)
    } catch (error) {
      if (error instanceof MeshError && error.outcome === 'not-applied') this.#drop(queue, pattern, [command])
      throw error
    }
  }

  /** The binding is kept if the client binds the pattern again while the unbind command is pending. */
  async remove(queue: string, pattern: string, send: () => Promise<unknown>): Promise<void> {
    const earlier = this.#commandsOf(queue, pattern)
    await send()
    this.#drop(queue, pattern, earlier)
  }

  forget(queue: string): void {
    if (this.#byQueue.delete(queue)) this.#onChange(queue)
  }

  matching(queue: string, topic: string): string | undefined {
    for (const pattern of this.#byQueue.get(queue)?.keys() ?? []) if (topicMatches(pattern, topic)) return pattern
    return undefined
  }

  #commandsOf(queue: string, pattern: string): symbol[] {
    return [...(this.#byQueue.get(queue)?.get(pattern) ?? [])]
  }

  #drop(queue: string, pattern: string, dropped: readonly symbol[]): void {
    const patterns = this.#byQueue.get(queue)
    const commands = patterns?.get(pattern)
    for (const command of dropped) commands?.delete(command)
    if (commands?.size !== 0) return
    patterns!.delete(pattern)
    if (patterns!.size === 0) this.#byQueue.delete(queue)
    this.#onChange(queue)
  }
}
