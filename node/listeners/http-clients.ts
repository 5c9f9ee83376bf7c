/**
 * The in-process SDK clients for the messages (admin/publish.ts) and calls (node/calls) that arrive over HTTP, which so
 * take the same path as all others. Most publishers share one client. A message counts toward the quotas of its session's
 * user, so a user with such quotas gets a client of its own. So does a principal with claims, which may follow
 * the jobs that it has sent, and every user that makes a call.
 */
import type { Client, PublishOptions } from '../../client/index.ts'
import type { Clock } from '../../raft/index.ts'
import { principalOf, type User } from '../auth/access.ts'

/**
 * The SDK client of a user is closed after this time without an HTTP request, because it counts as one of the user's
 * connections.
 */
const IDLE_MS = 10_000
/**
 * A customer can follow only the jobs of its last 100 sessions. So the client of one that has sent a job is kept for
 * longer, as far as there is room.
 */
const SENDER_IDLE_MS = 600_000
const KEPT_SENDERS_MAX = 1_000
/** The share of a limit on connections that such clients may take on one node. */
const KEPT_SENDERS_SHARE = 0.1

export interface HttpClientsOptions {
  readonly clock: Pick<Clock, 'setTimer'>
  /**
   * Connects an SDK client as `user`, or with all permissions if `user` is absent. Must reject when `signal` is
   * aborted.
   */
  connect(signal: AbortSignal, user?: User): Promise<Client>
  hasMessageQuotas(user: string): boolean
  /** The node's limit on connections, or the user's quota if that is lower. */
  connectionsMax(user?: string): number
}

interface Pooled {
  readonly key: string
  readonly user: User | undefined
  readonly client: Promise<Client>
  requests: number
  hasSent: boolean
  cancelTimer?: () => void
}

export class HttpClients {
  readonly #options: HttpClientsOptions
  readonly #closing = new AbortController()
  /**
   * Each principal and credential has its own client, because revoking a credential ends its sessions.
   * The key '' holds the client that callers share.
   */
  readonly #clients = new Map<string, Pooled>()
  /** The clients that are idle for longer than `IDLE_MS`, oldest first. */
  readonly #kept = new Set<Pooled>()

  constructor(options: HttpClientsOptions) {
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
        ? this.#withClient(user, send, true)
        : send(shared),
    )
  }

  /** Runs `use` with a client that has the permissions of the caller. `sendsJob` tells that it may follow that job later. */
  actAs<T>(user: User, use: (client: Client) => Promise<T>, sendsJob: boolean): Promise<T> {
    return this.#withClient(user.kind === 'user' ? user : undefined, use, sendsJob)
  }

  /**
   * Closes the in-process clients. Call it only after the node has stopped, since pending publishes fail without
   * waiting for their outcome. Never rejects.
   */
  async close(): Promise<void> {
    this.#closing.abort()
    await Promise.all([...this.#clients.values()].map((pooled) => this.#drop(pooled)))
  }

  async #withClient<T>(user: User | undefined, use: (client: Client) => Promise<T>, sends = false): Promise<T> {
    const key = user === undefined ? '' : `${principalOf(user)}\n${user.proof}`
    const pooled = this.#clients.get(key) ?? this.#connect(key, user)
    pooled.cancelTimer?.()
    this.#kept.delete(pooled)
    pooled.requests++
    pooled.hasSent ||= sends
    try {
      return await use(await pooled.client)
    } finally {
      if (--pooled.requests === 0 && user !== undefined && this.#clients.get(key) === pooled)
        pooled.cancelTimer = this.#options.clock.setTimer(IDLE_MS, () => this.#onIdle(pooled, user))
    }
  }

  #onIdle(pooled: Pooled, { name, principal }: User): void {
    if (!pooled.hasSent || principal === undefined) return void this.#drop(pooled)
    const { clock, connectionsMax } = this.#options
    pooled.cancelTimer = clock.setTimer(SENDER_IDLE_MS - IDLE_MS, () => void this.#drop(pooled))
    this.#kept.add(pooled)
    const trim = (kept: readonly Pooled[], connections: number) => {
      const max = Math.min(KEPT_SENDERS_MAX, Math.floor(KEPT_SENDERS_SHARE * connections))
      for (const oldest of kept.slice(0, Math.max(0, kept.length - max))) void this.#drop(oldest)
    }
    const ofUser = [...this.#kept].filter(({ user }) => user?.name === name)
    trim(ofUser, connectionsMax(name))
    trim([...this.#kept], connectionsMax())
  }

  #connect(key: string, user: User | undefined): Pooled {
    const pooled = { key, user, client: this.#options.connect(this.#closing.signal, user), requests: 0, hasSent: false }
    this.#clients.set(key, pooled)
    // A client that has failed is forgotten, so that the next message connects again.
    const drop = () => void this.#drop(pooled)
    pooled.client.then(untilFailed).then(drop, drop)
    return pooled
  }

  async #drop(pooled: Pooled): Promise<void> {
    if (this.#clients.get(pooled.key) !== pooled) return
    this.#clients.delete(pooled.key)
    this.#kept.delete(pooled)
    pooled.cancelTimer?.()
    await pooled.client.then((client) => client.close({ timeoutMs: 1 })).catch(() => {})
  }
}

/** A client whose login is revoked would reconnect again and again, and its calls would wait meanwhile. */
async function untilFailed(client: Client): Promise<void> {
  for await (const event of client.status())
    if (event.type === 'closed' || (event.type === 'disconnected' && event.error?.code === 'Unauthorized')) return
}
