/** The adapter for SQS and SNS: an HTTP server on the sockets that the node accepts. */
import { randomUUID } from 'node:crypto'
import type { IncomingMessage, ServerResponse } from 'node:http'
import type { Socket } from 'node:net'
import { atMostEvery, systemClock } from '../../base/clock.ts'
import { createServer } from '../../base/http.ts'
import type { AdapterHost, ConnectionRejection, ProtocolHandler } from '../shared/adapter.ts'
import { ClientPool } from './clients.ts'
import { AwsError } from './codec/errors.ts'
import { XML_TYPE, xmlError } from './codec/xml.ts'
import type { SqsOptions } from './options.ts'
import { PendingRequest, type RequestContext } from './request.ts'
import { ResponseBudget } from './response-budget.ts'

const LOG_INTERVAL_MS = 1_000
/**
 * How long an idle HTTP connection stays open. It is longer than clients keep one, so that no client sends a request
 * into a connection that is closing.
 */
const IDLE_TIMEOUT_MS = 120_000
/** A client may pipeline its requests. Its connection is closed if more than this many are unanswered. */
const PIPELINED_MAX = 64
/** The memory limit for responses that clients have not read yet, as a multiple of `gatewayPendingBytesMax`. */
const RESPONSES_FACTOR = 4

interface Connection {
  /** Aborted to end the long polls that are waiting on this connection. */
  readonly controller: AbortController
  unanswered: number
}

export function createHandler(host: AdapterHost<SqsOptions>): ProtocolHandler {
  return new SqsHandler(host)
}

class SqsHandler implements ProtocolHandler {
  readonly #context: RequestContext
  readonly #server = createServer({ keepAliveTimeout: IDLE_TIMEOUT_MS }, (request, response) =>
    this.#accept(request, response),
  )
  readonly #connections = new Map<Socket, Connection>()
  #onDrained: (() => void) | undefined

  constructor(host: AdapterHost<SqsOptions>) {
    const logFault = atMostEvery(systemClock, LOG_INTERVAL_MS, (error: unknown) =>
      host.config.logger.error('cannot answer a request for SQS', { error }),
    )
    const responses = new ResponseBudget({
      bytesMax: RESPONSES_FACTOR * host.config.gatewayPendingBytesMax,
      sendBudget: host.sendBudget,
      timeoutMs: host.config.handshakeTimeoutMs,
      onClosing: atMostEvery(systemClock, LOG_INTERVAL_MS, (from: string | undefined) =>
        host.config.logger.warn('closed a connection for SQS', { from, reason: 'a client has not read its response' }),
      ),
    })
    this.#context = { host, clients: new ClientPool(host), responses, logFault }
    this.#server.timeout = IDLE_TIMEOUT_MS
  }

  serve(socket: Socket): void {
    const controller = new AbortController()
    if (this.#onDrained !== undefined) controller.abort()
    this.#connections.set(socket, { controller, unanswered: 0 })
    socket.once('close', () => {
      controller.abort()
      this.#connections.delete(socket)
      this.#context.clients.removeSocket(socket)
      if (this.#connections.size === 0) this.#onDrained?.()
    })
    this.#server.emit('connection', socket)
  }

  encodeRejection({ reason, message }: ConnectionRejection): string {
    const error =
      reason === 'tls-required'
        ? new AwsError('InvalidSecurity', message, 403)
        : new AwsError('ServiceUnavailable', message, 503)
    const body = xmlError('sqs', error, randomUUID())
    const headers = `content-type: ${XML_TYPE}\r\ncontent-length: ${Buffer.byteLength(body)}\r\nconnection: close`
    return `HTTP/1.1 ${error.status} ${error.type}\r\n${headers}\r\n\r\n${body}`
  }

  /** Answers all waiting long polls with an empty result, and closes each connection after its last response. */
  async drain(graceMs: number): Promise<void> {
    await new Promise<void>((resolve) => {
      const cancel = systemClock.setTimer(this.#connections.size === 0 ? 0 : graceMs, resolve)
      this.#onDrained = () => {
        cancel()
        resolve()
      }
      for (const [socket, { controller, unanswered }] of this.#connections) {
        controller.abort()
        if (unanswered === 0) socket.destroySoon()
      }
    })
    await this.#context.clients.closeAll()
  }

  #accept(incoming: IncomingMessage, response: ServerResponse): void {
    const connection = this.#connections.get(incoming.socket)
    if (connection === undefined || connection.unanswered >= PIPELINED_MAX) return void incoming.destroy()
    connection.unanswered++
    // The request counts as unanswered until its response has been handed to the socket.
    response.once('close', () => connection.unanswered--)
    const respond = async () => {
      const request = new PendingRequest(this.#context, incoming, response, connection.controller.signal)
      const { status, headers, body } = await request.respond()
      if (this.#onDrained !== undefined) response.shouldKeepAlive = false
      response.writeHead(status, headers).end(body)
    }
    // A pipelined request waits until the earlier responses are written. So requests take effect in their order, and a
    // client that does not read has only one response in memory.
    if (response.socket === null) response.once('socket', respond)
    else void respond()
  }
}
