/**
 * Publishes the messages that arrive over HTTP (admin/publish.ts). It uses an in-process SDK client, so they take the
 * same path as all other messages. The client is created for the first message.
 */
import type { Client, PublishOptions } from '../../client/index.ts'

export class HttpPublisher {
  readonly #connect: (signal: AbortSignal) => Promise<Client>
  readonly #closing = new AbortController()
  #client: Promise<Client> | undefined

  /** `connect` creates the in-process SDK client. It must reject when its signal is aborted. */
  constructor(connect: (signal: AbortSignal) => Promise<Client>) {
    this.#connect = connect
  }

  /**
   * Publishes a message through the in-process client. That client has all permissions, so `check` must throw if the
   * HTTP caller may not publish. It runs after the client has connected, because only then does a freshly started node
   * know the current users.
   */
  async publish(topic: string, body: unknown, options: PublishOptions, check: () => void): Promise<{ id: string }> {
    this.#client ??= this.#connect(this.#closing.signal)
    let client: Client
    try {
      client = await this.#client
    } catch (error) {
      // The failed connection is forgotten, so that the next message connects again.
      this.#client = undefined
      throw error
    }
    check()
    return client.publish(topic, body, options)
  }

  /**
   * Closes the in-process client. Call it only after the node has stopped, since pending publishes fail without waiting
   * for their outcome. Never rejects.
   */
  async close(): Promise<void> {
    this.#closing.abort()
    const client = await this.#client?.catch(() => undefined)
    await client?.close({ timeoutMs: 1 })
  }
}
