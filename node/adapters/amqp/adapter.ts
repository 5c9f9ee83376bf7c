/** The door for programs that speak AMQP 0-9-1: a port of its own, with TLS if the node has it. */
import { type AddressInfo, createServer, type Server, type Socket } from 'node:net'
import type { Client, ConnectOptions } from '../../../client/index.ts'
import { MeshError } from '../../../wire/errors.ts'
import { limits } from '../../../wire/limits.ts'
import type { Access } from '../../auth/access.ts'
import { atMostEvery, backgroundClock, every, systemClock } from '../../base/clock.ts'
import { packageVersion } from '../../base/version.ts'
import { formatHostPort, type HostPort } from '../../config/address.ts'
import type { NodeConfig } from '../../config/config.ts'
import type { FarEnd } from '../../listeners/in-process-socket.ts'
import type { Listener } from '../../listeners/listener.ts'
import { refuseWith } from '../../listeners/tls-required.ts'
import type { Certificates } from '../../net/tls/certificates.ts'
import { TlsGate } from '../../net/tls/tls-gate.ts'
import type { OpenChannel } from './channel-context.ts'
import { AmqpError } from './codec/errors.ts'
import { FrameWriter } from './codec/frame-writer.ts'
import { AmqpConnection } from './connection.ts'
import { LargeBodies } from './large-bodies.ts'
import { credentialsOf, type Login } from './login.ts'
import { awaitHeader } from './protocol-header.ts'
import { serverProperties } from './server-properties.ts'

/** How often the door asks whether the cluster takes messages again, milliseconds. */
const LOOK_MS = 500
/** How long clients wait for a node that does not serve yet, milliseconds. */
const READY_MS = 10_000
/** An error that lasts is logged again after this time, milliseconds. */
const TELL_MS = 10_000

/**
 * The share of the buffer for clients that large messages of AMQP may fill. A message is there several times while it
 * changes its form, and the cluster stores one large message after the other. So more of them would only wait.
 */
const LARGE_BODIES_SHARE = 0.5

export interface AmqpDoorOptions {
  readonly config: NodeConfig
  readonly listen: HostPort
  readonly certificates: Certificates | undefined
  readonly access: Access
  readonly openChannel: OpenChannel
  /** Connects an SDK client in this process, for a program behind it. */
  readonly connect: (options: Omit<ConnectOptions, 'servers'>, farEnd: FarEnd) => Promise<Client>
  /** Resolves when the node serves clients. */
  readonly ready: () => Promise<void>
  /** Whether the node may have one more client. The client's socket is open by then. */
  readonly hasRoom: () => boolean
  /** The disks of the cluster are full, so it takes no messages. */
  readonly isFull: () => boolean
}

export class AmqpDoor implements Listener {
  readonly #options: AmqpDoorOptions
  readonly #server: Server
  readonly #sockets = new Set<Socket>()
  readonly #connections = new Set<AmqpConnection>()
  readonly #largeBodies: LargeBodies
  readonly #properties
  #stopLooking = () => {}
  #port: number

  constructor(options: AmqpDoorOptions) {
    this.#options = options
    const { certificates, config, listen } = options
    this.#port = listen.port
    this.#largeBodies = new LargeBodies(LARGE_BODIES_SHARE * config.gatewayPendingBytesMax)
    this.#properties = serverProperties(packageVersion(), config.clusterName)
    const { handshakeTimeoutMs, logger } = config
    const gate =
      certificates &&
      new TlsGate({
        certificates,
        handshakeTimeoutMs,
        logger,
        serve: (socket) => this.#greet(socket),
        refuse: refusePlain,
      })
    this.#server = createServer((socket) => {
      this.#sockets.add(socket)
      socket.once('close', () => this.#sockets.delete(socket))
      if (gate === undefined) this.#greet(socket)
      else gate.admit(socket)
    })
  }

  /** Sockets that were accepted and are open. */
  get sockets(): number {
    return this.#sockets.size
  }

  /** Where the door listens, with the port that the system gave it. */
  get address(): HostPort {
    return { host: this.#options.listen.host, port: this.#port }
  }

  async start(): Promise<void> {
    const { listen } = this.#options
    const { logger } = this.#options.config
    await new Promise<void>((resolve, reject) => {
      this.#server.once('error', (cause: NodeJS.ErrnoException) => {
        const why = cause.code === 'EADDRINUSE' ? `${formatHostPort(listen)} is in use` : cause.message
        reject(new MeshError('Precondition', `amqp.listen: ${why}`, { cause }))
      })
      this.#server.listen(listen.port, listen.host, resolve)
    })
    this.#port = (this.#server.address() as AddressInfo).port
    this.#server.on(
      'error',
      atMostEvery(systemClock, TELL_MS, (error: Error) => logger.error('cannot accept AMQP connections', { error })),
    )
    this.#stopLooking = every(systemClock, LOOK_MS, () => this.#lookForRoom())
    logger.info('the node listens for AMQP', { address: formatHostPort(this.address) })
  }

  async stop(): Promise<void> {
    this.#stopLooking()
    const closed = new Promise<void>((resolve) => this.#server.close(() => resolve()))
    await Promise.all([...this.#connections].map((connection) => connection.shut(this.#options.config.drainMs)))
    // What is left has not said what it speaks.
    for (const socket of this.#sockets) socket.destroy()
    await closed
  }

  #greet(socket: Socket): void {
    const { config, hasRoom } = this.#options
    socket.setNoDelay(true)
    if (this.#sockets.size > config.connectionsMax || !hasRoom()) {
      return refuse(socket, new AmqpError(320, 'this node has as many clients as it may have: try another one'))
    }
    const accept = () => this.#serve(socket)
    awaitHeader(socket, systemClock, config.handshakeTimeoutMs, accept, (answer) => refuseWith(socket, answer))
  }

  #serve(socket: Socket): void {
    const { config, openChannel } = this.#options
    const farEnd = farEndOf(socket)
    const connection = new AmqpConnection(socket, {
      clock: systemClock,
      logger: config.logger,
      serverProperties: this.#properties,
      openChannel,
      bodyBytesMax: limits.messageBytesMax,
      largeBodies: this.#largeBodies,
      handshakeTimeoutMs: config.handshakeTimeoutMs,
      isFull: this.#options.isFull,
      connect: (login, name) => this.#connect(login, farEnd, name),
    })
    this.#connections.add(connection)
    void connection.ended.then(() => this.#connections.delete(connection))
  }

  async #connect(login: Login, farEnd: FarEnd, name: string): Promise<Client> {
    const { access, connect, ready } = this.#options
    await Promise.race([ready(), this.#tooLate()])
    // A client that loses its session must know, since its messages are back in their queues. So it connects anew.
    const settings = { name, logger: false, reconnect: false } as const
    return connect({ ...credentialsOf(access, login, farEnd.address), ...settings }, farEnd)
  }

  /** Rejects after the time that the node has to get ready. */
  #tooLate(): Promise<never> {
    return new Promise((_, reject) => {
      const late = () => reject(new MeshError('NoQuorum', 'this node does not serve clients yet'))
      backgroundClock.setTimer(READY_MS, late)
    })
  }

  #lookForRoom(): void {
    if (!this.#options.isFull()) for (const connection of this.#connections) connection.unblock()
  }
}

function farEndOf(socket: Socket): FarEnd {
  return {
    address: socket.remoteAddress,
    get bufferedBytes() {
      return socket.writableLength
    },
    onDrain: (handler) => void socket.on('drain', handler).on('close', handler),
  }
}

function refusePlain(socket: Socket): void {
  refuse(socket, new AmqpError(530, 'this port takes only connections with TLS: write amqps://'))
}

/** Clients log the text of a close, also before they have got anything else. */
function refuse(socket: Socket, { code: replyCode, replyText }: AmqpError): void {
  const writer = new FrameWriter(limits.frameBytesMax)
  writer.method(0, { name: 'connection.close', replyCode, replyText, classId: 0, methodId: 0 })
  refuseWith(socket, Buffer.concat(writer.take()))
}
