/** The SDK clients of the adapter: one for each access key in use, whatever the number of HTTP connections. */

import type { Socket } from 'node:net'
import type { Client } from '../../../client/index.ts'
import { RawClient } from '../../../client/raw/index.ts'
import { MeshError } from '../../../wire/errors.ts'
import { backgroundClock } from '../../base/clock.ts'
import type { AdapterHost } from '../shared/adapter.ts'
import { AwsError } from './codec/errors.ts'

/**
 * The interval at which idle SDK clients are closed: those that had no request during the whole last interval. It is
 * longer than the longest long poll.
 */
const IDLE_MS = 120_000

interface Pooled {
  readonly client: Client
  readonly raw: RawClient
  /** The open HTTP connections whose requests have used this SDK client. */
  readonly sockets: Set<Socket>
  wasUsed: boolean
}

export class ClientPool {
  readonly #host: AdapterHost
  /** The clients by access key id. The id is undefined in a cluster without users. */
  readonly #open = new Map<string | undefined, Pooled>()
  readonly #connecting = new Map<string | undefined, Promise<RawClient>>()
  #cancelSweep: () => void

  constructor(host: AdapterHost) {
    this.#host = host
    this.#cancelSweep = backgroundClock.setTimer(IDLE_MS, this.#sweep)
  }

  /** Returns the client for this access key, and connects it if needed. Rejects with MeshError or AwsError. */
  get(accessKeyId: string | undefined): RawClient | Promise<RawClient> {
    const known = this.#open.get(accessKeyId)
    if (known !== undefined && this.#host.isAttached(known.raw.session)) {
      known.wasUsed = true
      return known.raw
    }
    void this.#close(accessKeyId)
    return this.#connecting.getOrInsertComputed(accessKeyId, () =>
      this.#connect(accessKeyId).finally(() => this.#connecting.delete(accessKeyId)),
    )
  }

  /** Records that an HTTP connection uses the client of this access key, for the list of connections. */
  addSocket(accessKeyId: string | undefined, socket: Socket): void {
    if (!socket.destroyed) this.#open.get(accessKeyId)?.sockets.add(socket)
  }

  removeSocket(socket: Socket): void {
    for (const { sockets } of this.#open.values()) sockets.delete(socket)
  }

  async closeAll(): Promise<void> {
    this.#cancelSweep()
    await Promise.all([...this.#open.keys()].map((key) => this.#close(key)))
  }

  async #connect(accessKeyId: string | undefined): Promise<RawClient> {
    const sockets = new Set<Socket>()
    const client = await this.#host
      .connectAs(accessKeyId, `SQS ${accessKeyId ?? 'clients'}`, sockets)
      .catch((error: unknown) => {
        // `Unauthorized` without an access key means that the node has only just learned that the cluster has users. It
        // did not check the request's signature, which may be valid, so tell the client to retry.
        const wasOpen = accessKeyId === undefined && error instanceof MeshError && error.code === 'Unauthorized'
        throw wasOpen
          ? new AwsError('ServiceUnavailable', 'The node has just learned of its users. Try again.', 503)
          : error
      })
    const raw = RawClient.of(client)
    try {
      // Ask for the log positions of published messages, from which the sequence numbers of FIFO queues are derived.
      await raw.command({ type: 'reportPositions' })
    } catch (error) {
      void client.close()
      throw error
    }
    this.#open.set(accessKeyId, { client, raw, sockets, wasUsed: true })
    return raw
  }

  async #close(accessKeyId: string | undefined): Promise<void> {
    const pooled = this.#open.get(accessKeyId)
    this.#open.delete(accessKeyId)
    await pooled?.client.close().catch(() => {})
  }

  readonly #sweep = (): void => {
    for (const [key, pooled] of this.#open) {
      if (!pooled.wasUsed) void this.#close(key)
      pooled.wasUsed = false
    }
    this.#cancelSweep = backgroundClock.setTimer(IDLE_MS, this.#sweep)
  }
}
