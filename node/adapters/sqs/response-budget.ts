/**
 * Limits the memory of large responses that clients have not read yet. Small responses are not counted: each connection
 * has only one response at a time, and the number of connections is limited. The others also count toward
 * the node's send budget. That budget alone cannot hold them back, since a client that asks has no unsent bytes.
 */

import type { ServerResponse } from 'node:http'
import { systemClock } from '../../base/clock.ts'
import type { SendBudget } from '../../base/send-budget.ts'

const SMALL_BYTES_MAX = 64 * 1024

interface Unread {
  readonly user: string
  readonly bytes: number
  readonly sinceMs: number
}

export interface ResponseBudgetOptions {
  readonly bytesMax: number
  readonly sendBudget: SendBudget
  /** A response that has been unread for this long may be dropped, with its connection, when its memory is needed. */
  readonly timeoutMs: number
  readonly onClosing: (address: string | undefined) => void
}

export class ResponseBudget {
  readonly #options: ResponseBudgetOptions
  /** The large responses that are unread, oldest first. */
  readonly #unread = new Map<ServerResponse, Unread>()
  readonly #bytesByUser = new Map<string, number>()
  #bytes = 0

  constructor(options: ResponseBudgetOptions) {
    this.#options = options
  }

  /**
   * Counts the response toward the budget until it has been handed to its socket. Returns false if it does not fit, and
   * must not be sent.
   */
  reserve(response: ServerResponse, user: string, bytes: number): boolean {
    if (bytes <= SMALL_BYTES_MAX || response.req.socket.destroyed) return true
    if (!this.#fits(user, bytes)) this.#closeOverdue(user, bytes)
    if (!this.#fits(user, bytes)) return false
    this.#unread.set(response, { user, bytes, sinceMs: systemClock.now() })
    this.#add(user, bytes)
    response.once('close', () => this.#release(response))
    return true
  }

  /**
   * Whether a further unread response of the user fits into the budget. A user's first response always fits. After
   * that, the user's total must not exceed what would remain free in the budget. So no user can block another.
   */
  #fits(user: string, bytes: number): boolean {
    const own = this.#bytesByUser.get(user)
    return own === undefined || own + bytes <= this.#options.bytesMax - this.#bytes - bytes
  }

  #closeOverdue(user: string, bytes: number): void {
    const { timeoutMs, onClosing } = this.#options
    for (const [response, { sinceMs, user: owner }] of this.#unread) {
      if (systemClock.now() - sinceMs < timeoutMs || this.#fits(user, bytes)) return
      // No user may hold more than half of the budget. If the new response would put its user above that, closing other
      // users' responses cannot make room for it.
      if (owner !== user && 2 * (this.#bytesByUser.get(user)! + bytes) > this.#options.bytesMax) continue
      onClosing(response.req.socket.remoteAddress)
      response.destroy()
      this.#release(response)
    }
  }

  #release(response: ServerResponse): void {
    const unread = this.#unread.get(response)
    this.#unread.delete(response)
    if (unread !== undefined) this.#add(unread.user, -unread.bytes)
  }

  #add(user: string, bytes: number): void {
    this.#bytes += bytes
    this.#options.sendBudget.add(bytes)
    const own = (this.#bytesByUser.get(user) ?? 0) + bytes
    if (own === 0) this.#bytesByUser.delete(user)
    else this.#bytesByUser.set(user, own)
  }
}
