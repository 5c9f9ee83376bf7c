/**
 * Publishes what comes over HTTP (admin/publish.ts). It uses an SDK client in this process, so such a message takes the
 * same way as all others. The client is made for the first message.
 */
import type { Client, PublishOptions } from '../../client/index.ts'

export class HttpPublisher {
  readonly #connect: (signal: AbortSignal) => Promise<Client>
  readonly #closing = new AbortController()
  #client: Promise<Client> | undefined

  /** `connect` must reject when its signal is aborted. */
  constructor(connect: (signal: AbortSignal) => Promise<Client>) {
    this.#connect = connect
  }

  /**
   * The client has all rights, so `check` must throw if the caller may not publish. It is called once the client is
   * connected: only then has a node that has just started caught up with the users.
   */
  async publish(topic: string, body: unknown, options: PublishOptions, check: () => void): Promise<{ id: string }> {
    this.#client ??= this.#connect(this.#closing.signal)
    let client: Client
    try {
      client = await this.#client
    } catch (error) {
      // The next message tries again.
      this.#client = undefined
      throw error
    }
    check()
    return client.publish(topic, body, options)
  }

  /**
   * Only for a node that has stopped: nothing can be published any more, so this waits for no outcome. Calls that are
   * under way fail. Never rejects.
   */
  async close(): Promise<void> {
    this.#closing.abort()
    const client = await this.#client?.catch(() => undefined)
    await client?.close({ timeoutMs: 1 })
  }
}
