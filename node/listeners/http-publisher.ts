/**
 * Publishes the messages that arrive over HTTP (admin/publish.ts). It uses in-process SDK clients, so they take the
 * same path as all other messages. Most callers share one client. A message counts toward the quotas of its session's
 * user, so a user with such quotas gets a client of its own. So does a principal with claims, which may follow
 * the jobs that it has sent.
 */
import type { Client, PublishOptions } from '../../client/index.ts'
import type { Clock } from '../../raft/index.ts'
import { principalOf, type User } from '../auth/access.ts'

/**
 * The SDK client of a user is closed after this time without an HTTP request, because it counts as one of the user's
 * connections.
 */
const IDLE_MS = 10_000

export interface HttpPublisherOptions {
  readonly clock: Pick<Clock, 'setTimer'>
  /**
   * Connects an SDK client as `user`, or with all permissions if `user` is absent. Must reject when `signal` is
   * aborted.
   */
  connect(signal: AbortSignal, user?: User): Promise<Client>
  hasMessageQuotas(user: string): boolean
}

interface Pooled {
  readonly client: Promise<Client>
  requests: number
  cancelTimer?: () => void
}

export class HttpPublisher {
  readonly #options: HttpPublisherOptions
  readonly #closing = new AbortController()
  /**
   * The SDK clients that publish for HTTP callers. Each principal and credential has its own client, because revoking a
   * credential ends its sessions. The key '' holds the client that callers share.
   */
  readonly #clients = new Map<string, Pooled>()

  constructor(options: HttpPublisherOptions) {
    this.#options = options
  }

  /**
   * Publishes a message for an HTTP caller. The SDK client that callers share has all permissions, so `check` must
   * throw if the caller may not publish. `check` runs after the client has connected, because only then does a freshly
   * started node know the current users and their quotas.
   */
  publish(
    topic: string,
    body: unknown,
    options: PublishOptions,
    check: () => void,
    user: User,
  ): Promise<{ id: string }> {
    const send = (client: Client) => {
      check()
      return client.publish(topic, body, options)
    }
    return this.#withClient(undefined, (shared) =>
      user.principal !== undefined || this.#options.hasMessageQuotas(user.name)
        ? this.#withClient(user, send)
        : send(shared),
    )
  }

  /**
   * Closes the in-process clients. Call it only after the node has stopped, since pending publishes fail without
   * waiting for their outcome. Never rejects.
   */
  async close(): Promise<void> {
    this.#closing.abort()
    await Promise.all([...this.#clients].map(([key, pooled]) => this.#drop(key, pooled)))
  }

  async #withClient<T>(user: User | undefined, use: (client: Client) => Promise<T>): Promise<T> {
    const key = user === undefined ? '' : `${principalOf(user)}\n${user.proof}`
    const pooled = this.#clients.get(key) ?? this.#connect(key, user)
    pooled.cancelTimer?.()
    pooled.requests++
    try {
      return await use(await pooled.client)
    } finally {
      if (--pooled.requests === 0 && user !== undefined && this.#clients.get(key) === pooled)
        pooled.cancelTimer = this.#options.clock.setTimer(IDLE_MS, () => void this.#drop(key, pooled))
    }
  }

  #connect(key: string, user: User | undefined): Pooled {
    const pooled = { client: this.#options.connect(this.#closing.signal, user), requests: 0 }
    this.#clients.set(key, pooled)
    // A client that has failed is forgotten, so that the next message connects again.
    const drop = () => void this.#drop(key, pooled)
    pooled.client.then(untilClosed).then(drop, drop)
    return pooled
  }

  async #drop(key: string, pooled: Pooled): Promise<void> {
    if (this.#clients.get(key) !== pooled) return
    this.#clients.delete(key)
    pooled.cancelTimer?.()
    await pooled.client.then((client) => client.close({ timeoutMs: 1 })).catch(() => {})
  }
}

async function untilClosed(client: Client): Promise<void> {
  for await (const { type } of client.status()) if (type === 'closed') return
}
