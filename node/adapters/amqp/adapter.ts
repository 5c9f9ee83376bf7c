/** The AMQP 0-9-1 adapter: turns each accepted socket into an AMQP connection. */

import type { Socket } from 'node:net'
import { RawClient } from '../../../client/raw/index.ts'
import { limits } from '../../../wire/limits.ts'
import { userNameOf } from '../../../wire/model/permissions/principal.ts'
import { socketIdentity } from '../../auth/identity.ts'
import { every, systemClock } from '../../base/clock.ts'
import { MemoryBudget, withinHeap } from '../../base/memory-budget.ts'
import { packageVersion } from '../../base/version.ts'
import type { AdapterHost, ConnectionRejection, ProtocolHandler } from '../shared/adapter.ts'
import { isRenewable } from '../shared/login.ts'
import { refuseWith } from '../shared/tcp-server.ts'
import { Channel } from './channel.ts'
import type { OpenChannel } from './channel-context.ts'
import { AmqpError } from './codec/errors.ts'
import { FrameWriter } from './codec/frame-writer.ts'
import type { Table } from './codec/types.ts'
import { compareRequests } from './compare-requests.ts'
import { AmqpConnection } from './connection.ts'
import { UnknownArguments } from './mapping/unknown-arguments.ts'
import { LocalReplies } from './methods/local-replies.ts'
import { PendingWrites } from './methods/pending-writes.ts'
import { StreamBuffers } from './methods/stream-buffers.ts'
import { startMethod } from './negotiation.ts'
import type { AmqpOptions } from './options.ts'
import { awaitHeader } from './protocol-header.ts'
import { NODE_REQUEST_BYTES_MAX } from './request-memory.ts'
import { serverProperties } from './server-properties.ts'
import { openVirtualHost } from './virtual-host.ts'

/**
 * The poll interval, milliseconds. Each poll checks whether blocked connections may publish again, and whether a
 * connection's virtual host was removed.
 */
const POLL_MS = 500

export function createHandler(host: AdapterHost<AmqpOptions>): ProtocolHandler {
  return new AmqpHandler(host)
}

class AmqpHandler implements ProtocolHandler {
  readonly #host: AdapterHost<AmqpOptions>
  readonly #connections = new Set<AmqpConnection>()
  readonly #serverProperties: Table
  readonly #openChannel: OpenChannel
  readonly #waitingRequests: MemoryBudget
  /** Polling runs only while there are connections. */
  #stopPolling = () => {}
  #stopComparing = () => {}

  constructor(host: AdapterHost<AmqpOptions>) {
    const { access, auditOf, config, countRefused, publicFacts, viewOf, cluster } = host
    this.#host = host
    this.#waitingRequests = new MemoryBudget(withinHeap(NODE_REQUEST_BYTES_MAX, config.heapBudgetBytes))
    this.#serverProperties = serverProperties(packageVersion(), config.clusterName)
    const unknown = new UnknownArguments(config.logger)
    const localReplies = new LocalReplies((principal, address) => {
      return !access.hasUsers || access.may({ name: userNameOf(principal), principal, kind: 'user' }, 'write', address)
    })
    const services = {
      config,
      publicFacts,
      viewOf,
      cluster,
      unknown,
      localReplies,
      auditOf,
      countRefused,
      hasRoom: () => !host.isDiskFull() && host.memoryLevel() === 'none',
      streamBuffers: new StreamBuffers(),
      pendingWrites: new PendingWrites(),
      requestPatterns: host.options.requests ?? [],
      replyStreams: { node: config.id, open: new Map() },
    }
    cluster.onStall(() => {
      for (const connection of this.#connections) connection.sendHeartbeat()
    })
    this.#openChannel = (context, number) => new Channel(context, number, services)
  }

  start(): void {
    this.#stopComparing = compareRequests(this.#host)
  }

  serve(socket: Socket): void {
    const accept = () => this.#open(socket)
    const { handshakeTimeoutMs } = this.#host.config
    awaitHeader(socket, systemClock, handshakeTimeoutMs, accept, (reply) => refuseWith(socket, reply))
  }

  encodeRejection({ reason, message }: ConnectionRejection): Uint8Array {
    const { code: replyCode, replyText } = new AmqpError(reason === 'tls-required' ? 530 : 320, message)
    const writer = new FrameWriter(limits.frameBytesMax)
    // Some clients show the reason for a rejection only if they get `connection.start` first. That method is left out
    // when TLS is required, since the client would answer it with its password in plain text.
    if (reason !== 'tls-required') writer.method(0, startMethod(this.#serverProperties))
    writer.method(0, { name: 'connection.close', replyCode, replyText, classId: 0, methodId: 0 })
    return Buffer.concat(writer.take())
  }

  async drain(graceMs: number): Promise<void> {
    this.#stopComparing()
    await Promise.all([...this.#connections].map((connection) => connection.shutDown(graceMs)))
  }

  #open(socket: Socket): void {
    const { config, isDiskFull, largeBodies, logIn, memoryLevel, requestBudget, sendBudget } = this.#host
    const identity = socketIdentity(socket)
    const connection: AmqpConnection = new AmqpConnection(socket, {
      clock: systemClock,
      logger: config.logger,
      serverProperties: this.#serverProperties,
      openChannel: this.#openChannel,
      bodyBytesMax: limits.messageBytesMax,
      largeBodies,
      requestBudget,
      waitingRequests: this.#waitingRequests,
      sendBudget,
      handshakeTimeoutMs: config.handshakeTimeoutMs,
      isDiskFull,
      memoryLevel,
      openVirtualHost: (name, user, client) =>
        openVirtualHost(this.#host, name, user, () => {
          const audit = this.#host.auditOf(RawClient.of(client).session)
          audit?.rejected({ action: 'openVirtualHost', subject: name }, 'Forbidden')
        }),
      connect: (login, name) => logIn(socket, login, name, { describeAmqp: () => connection.describe(socket) }),
      isCertificateTrusted: identity && (() => this.#host.isTrusted(identity)),
      principalOf: (client) => this.#host.principalOf(RawClient.of(client).session),
      exclusiveQueuesOf: (client) => this.#host.viewOf(RawClient.of(client).session).exclusiveQueues(),
      throttleOf: (client) => this.#host.throttleOf(RawClient.of(client).session),
      updateSecret: async (client, secret) => {
        const { session } = RawClient.of(client)
        // Other logins do not expire, and ignore the secret, as RabbitMQ's internal users do.
        if (isRenewable(this.#host.loginOf(session))) await this.#host.renewLogin(session, secret)
      },
    })
    if (this.#connections.size === 0) this.#stopPolling = every(systemClock, POLL_MS, () => this.#poll())
    this.#connections.add(connection)
    void connection.ended.then(() => {
      this.#connections.delete(connection)
      if (this.#connections.size === 0) this.#stopPolling()
    })
  }

  #poll(): void {
    for (const connection of this.#connections) connection.checkVirtualHost()
    for (const connection of this.#connections) connection.unblock()
  }
}
