/**
 * The connections of one process to the nodes' ports for Kafka. Any node serves any request, so the process ignores
 * leaders and coordinators: it stays at one node until a request fails there, or until it is told to move.
 */
import { once } from 'node:events'
import { connect } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import { WireClient } from './wire-client.ts'

/** A connection is closed if a response takes longer than this. */
const RESPONSE_MS = 3_000
const BACKOFF_MS = 100

/**
 * Why a request has no response. `unsent`: the node did not receive it. `unanswered`: the node may have received it.
 */
export type Silence = 'unsent' | 'unanswered'

export class Connections {
  /** The index of the node that this process currently uses, modulo the number of nodes. */
  node: number
  readonly #urls: readonly URL[]
  readonly #clients = new Map<number, WireClient>()

  constructor(urls: readonly string[], node: number) {
    if (urls.length === 0) throw new Error('no node listens for Kafka')
    this.#urls = urls.map((url) => new URL(url))
    this.node = node
  }

  /** Sends a request to one node. Rejects only if a response breaks the protocol, or the login is refused. */
  async at<T>(node: number, request: (client: WireClient) => Promise<T>): Promise<T | Silence> {
    const number = node % this.#urls.length
    const { hostname, port, username, password } = this.#urls[number]!
    const known = this.#clients.get(number)
    const client = known?.socket.writable ? known : new WireClient(connect(Number(port), hostname))
    this.#clients.set(number, client)
    const timer = setTimeout(() => client.socket.destroy(new Error('no response')), RESPONSE_MS)
    let silence: Silence = 'unsent'
    try {
      if (client !== known) {
        await once(client.socket, 'connect')
        const code = password === '' ? 0 : await client.logIn(username, decodeURIComponent(password))
        if (code !== 0) throw new Error(`the login has failed with the code ${code}`)
      }
      silence = 'unanswered'
      return await request(client)
    } catch (error) {
      if (client.socket.destroyed) return silence
      throw error
    } finally {
      clearTimeout(timer)
    }
  }

  /**
   * Calls `attempt` for one node after another until it resolves with true or the deadline passes. It makes at least
   * one attempt.
   */
  async retry(deadlineMs: number, attempt: (node: number) => Promise<boolean>): Promise<void> {
    while (!(await attempt(this.node))) {
      this.node++
      if (performance.now() >= deadlineMs) return
      await sleep(BACKOFF_MS)
    }
  }

  async close(): Promise<void> {
    await Promise.all([...this.#clients.values()].map((client) => client.close()))
  }
}
