/**
 * Bounds the messages that the connections of a node load from disk for their replies. The size of a reply shows only
 * while it is loaded. So a load that finds no room drops what it has, waits for its turn, and begins again. Nothing is
 * lost meanwhile, since the messages are pinned (gateway/redis/pins.ts).
 *
 * Only one connection has the turn. It must call `end` before it waits for its client, a lock or another budget.
 */
import type { SendBudget } from '../../../base/send-budget.ts'

/** A connection may always load this much. */
const UNCOUNTED_BYTES_MAX = 64 * 1024
/** A reply up to this size does not wait for other clients to read theirs. */
const SMALL_BYTES_MAX = 1024 * 1024
/** A load has room while all others together have less than this. */
const OTHERS_BYTES_MAX = 32 * 1024 * 1024

const NO_ROOM = Symbol('no room')

export class ReplyLoads {
  readonly sendBudget: SendBudget
  bytes = 0
  #lastTurn: Promise<unknown> = Promise.resolve()
  readonly #pushBacks = new Set<Promise<void>>()

  constructor(sendBudget: SendBudget) {
    this.sendBudget = sendBudget
  }

  /** Resolves with the function that ends the turn. */
  async nextTurn(): Promise<() => void> {
    const previous = this.#lastTurn
    const { promise: ended, resolve: end } = Promise.withResolvers<void>()
    this.#lastTurn = ended
    await previous
    await this.sendBudget.untilRoom()
    await Promise.all(this.#pushBacks)
    return end
  }

  /** The elements of a discarded reply take memory until they are back in their list, so the next turn waits for that. */
  async during(pushBack: Promise<void>): Promise<void> {
    this.#pushBacks.add(pushBack)
    await pushBack.finally(() => this.#pushBacks.delete(pushBack))
  }
}

/** What one connection has loaded, and not yet written as a reply. */
export class ReplyLoad {
  readonly #node: ReplyLoads
  #bytes = 0
  #endTurn: (() => void) | undefined

  constructor(node: ReplyLoads) {
    this.#node = node
  }

  /** Calls `load`, which passes the size of each message to `add`. Calls it again if it had no room. */
  async run<Result>(load: () => Promise<Result>): Promise<Result> {
    const before = this.#bytes
    try {
      return await load()
    } catch (thrown) {
      if (thrown !== NO_ROOM) throw thrown
    }
    this.#set(before)
    this.#endTurn = await this.#node.nextTurn()
    return load()
  }

  readonly add = (bytes: number): void => {
    this.#set(this.#bytes + bytes)
    if (this.#bytes <= UNCOUNTED_BYTES_MAX || this.#endTurn !== undefined) return
    const { bytes: all, sendBudget } = this.#node
    if (all - this.#bytes >= OTHERS_BYTES_MAX || (this.#bytes > SMALL_BYTES_MAX && sendBudget.isCrowded)) throw NO_ROOM
  }

  end(): void {
    this.#set(0)
    this.#endTurn?.()
    this.#endTurn = undefined
  }

  #set(bytes: number): void {
    this.#node.bytes += bytes - this.#bytes
    this.#bytes = bytes
  }
}
