/**
 * The handshake of an AMQP connection: login, maximum frame size, heartbeat interval and virtual host. It accepts and
 * rejects the same values as RabbitMQ.
 */

import type { Client } from '../../../client/index.ts'
import { MeshError } from '../../../wire/errors.ts'
import type { Namespace } from '../../../wire/model/virtual-host.ts'
import { type Login, textOf } from '../shared/login.ts'
import { AmqpError } from './codec/errors.ts'
import type { Method, Table, Value } from './codec/types.ts'
import { mechanismsFor, readLogin } from './login.ts'

const CHANNEL_MAX = 2047
export const FRAME_MAX = 128 * 1024
const FRAME_MIN = 4096
/** The heartbeat interval that the node proposes, seconds. */
const HEARTBEAT_SECONDS = 60
/** A client's connection name, library name and library version are each truncated to this length. */
const NAME_CHARS_MAX = 70
/** The client properties that the management API shows, and the length to which each is truncated. */
const SHOWN_PROPERTIES = ['connection_name', 'product', 'version', 'platform']
const PROPERTY_CHARS_MAX = 255

/** The result of the handshake. */
export interface Agreement {
  readonly client: Client
  /** The user that the login has resolved to. With a node's token or without a login, it is the name that the client gave. */
  readonly user: string
  readonly host: Namespace
  readonly channelMax: number
  readonly properties: Readonly<Record<string, string>>
  /** The client understands `connection.blocked`. */
  readonly supportsBlocked: boolean
  /** The client expects `basic.cancel` when a consumer's queue is deleted. */
  readonly supportsCancelNotify: boolean
}

export interface NegotiationCallbacks {
  readonly serverProperties: Table
  /** Undefined unless the client has presented a verified certificate. */
  readonly isCertificateTrusted: (() => Promise<boolean>) | undefined
  /** Returns the name of the client's user, which is empty if it has none. */
  principalOf(client: Client): string | undefined
  send(method: Method): void
  /** Connects the connection's SDK client. `name` appears in the list of connections. Rejects with MeshError. */
  connect(login: Login, name: string): Promise<Client>
  /** Opens the virtual host for the user. Throws AmqpError 530 (NOT_ALLOWED). */
  openVirtualHost(name: string, user: string, client: Client): Namespace
  /** Stops reading from the socket while the login is checked, until `resume`. */
  pause(): void
  resume(): void
  /** Called when the frame size and the heartbeat interval are agreed. An interval of 0 disables heartbeats. */
  tuned(limits: { readonly frameMax: number; readonly heartbeatSeconds: number }): void
  agreed(agreement: Agreement): void
  failed(error: unknown): void
  /** Closes the socket without an error frame. */
  disconnect(): void
}

export class Negotiation {
  readonly #callbacks: NegotiationCallbacks
  #expected: 'connection.start-ok' | 'connection.tune-ok' | 'connection.open' = 'connection.start-ok'
  #user = ''
  #client: Client | undefined
  #properties: Table = {}
  #channelMax = CHANNEL_MAX

  constructor(callbacks: NegotiationCallbacks) {
    this.#callbacks = callbacks
  }

  /** The SDK client, as soon as the login has succeeded. */
  get client(): Client | undefined {
    return this.#client
  }

  start(): void {
    const callbacks = this.#callbacks
    if (callbacks.isCertificateTrusted === undefined) return callbacks.send(startMethod(callbacks.serverProperties))
    callbacks.pause()
    void callbacks.isCertificateTrusted().then((isTrusted) => {
      callbacks.send(startMethod(callbacks.serverProperties, isTrusted))
      callbacks.resume()
    })
  }

  /** Handles the client's next handshake method. Throws AmqpError if it is out of order or its values are rejected. */
  receive(method: Method): void {
    if (method.name !== this.#expected) {
      throw new AmqpError(503, `expected '${this.#expected}', got '${method.name}'`)
    }
    if (method.name === 'connection.start-ok') this.#logIn(method)
    if (method.name === 'connection.tune-ok') this.#tune(method)
    if (method.name === 'connection.open') this.#open(method.virtualHost)
  }

  #logIn({ clientProperties, mechanism, response }: Extract<Method, { name: 'connection.start-ok' }>): void {
    this.#properties = clientProperties
    const login = readLogin(mechanism, response, this.#callbacks.isCertificateTrusted !== undefined)
    this.#callbacks.pause()
    this.#callbacks.connect(login, nameOf(clientProperties)).then(
      (client) => {
        this.#client = client
        this.#user = this.#callbacks.principalOf(client) || login.user
        this.#expected = 'connection.tune-ok'
        const limits = { channelMax: CHANNEL_MAX, frameMax: FRAME_MAX, heartbeat: HEARTBEAT_SECONDS }
        this.#callbacks.send({ name: 'connection.tune', ...limits })
        this.#callbacks.resume()
      },
      (error: unknown) => this.#rejectLogin(error, mechanism),
    )
  }

  #rejectLogin(error: unknown, mechanism: string): void {
    const isWrong = error instanceof MeshError && error.code === 'Unauthorized'
    if (!isWrong) return this.#callbacks.failed(error)
    // A client without the capability `authentication_failure_close` treats `connection.close` during the login as a
    // protocol error, so its socket is just closed.
    if (!this.#can('authentication_failure_close')) return this.#callbacks.disconnect()
    const text = `Login was refused using authentication mechanism ${mechanism}: ${textOf(error)}`
    this.#callbacks.failed(new AmqpError(403, text, { cause: error }))
  }

  #tune({ channelMax, frameMax, heartbeat }: Extract<Method, { name: 'connection.tune-ok' }>): void {
    if (channelMax > CHANNEL_MAX) {
      throw new AmqpError(
        530,
        `negotiated channel_max = ${channelMax} is higher than the maximum allowed value (${CHANNEL_MAX})`,
      )
    }
    if (frameMax !== 0 && frameMax < FRAME_MIN) {
      throw new AmqpError(
        530,
        `negotiated frame_max = ${frameMax} is lower than the minimum allowed value (${FRAME_MIN})`,
      )
    }
    if (frameMax > FRAME_MAX) {
      throw new AmqpError(
        530,
        `negotiated frame_max = ${frameMax} is higher than the maximum allowed value (${FRAME_MAX})`,
      )
    }
    // A `channelMax` or `frameMax` of zero means that the client has no limit of its own.
    this.#channelMax = channelMax || CHANNEL_MAX
    this.#expected = 'connection.open'
    this.#callbacks.tuned({ frameMax: frameMax || FRAME_MAX, heartbeatSeconds: heartbeat })
  }

  #open(virtualHost: string): void {
    const host = this.#callbacks.openVirtualHost(virtualHost, this.#user, this.#client!)
    this.#callbacks.send({ name: 'connection.open-ok' })
    this.#callbacks.agreed({
      client: this.#client!,
      user: this.#user,
      host,
      channelMax: this.#channelMax,
      properties: shownProperties(this.#properties),
      supportsBlocked: this.#can('connection.blocked'),
      supportsCancelNotify: this.#can('consumer_cancel_notify'),
    })
  }

  #can(capability: string): boolean {
    return fieldOf(this.#properties.capabilities, capability) === true
  }
}

export function startMethod(serverProperties: Table, offersExternal = false): Method {
  const [mechanisms, locales] = [Buffer.from(mechanismsFor(offersExternal)), Buffer.from('en_US')]
  return { name: 'connection.start', versionMajor: 0, versionMinor: 9, serverProperties, mechanisms, locales }
}

function nameOf(properties: Table): string {
  const { connection_name: name, product, version } = properties
  const library = [product, version].map((text) => (typeof text === 'string' ? text.slice(0, NAME_CHARS_MAX) : ''))
  const about = [library.join(' ').trim(), 'AMQP'].filter((text) => text !== '').join(', ')
  return typeof name === 'string' && name !== '' ? `${name.slice(0, NAME_CHARS_MAX)} (${about})` : about
}

function shownProperties(properties: Table): Record<string, string> {
  const shown: Record<string, string> = {}
  for (const name of SHOWN_PROPERTIES) {
    const value = properties[name]
    if (typeof value === 'string') shown[name] = value.slice(0, PROPERTY_CHARS_MAX)
  }
  return shown
}

function fieldOf(value: Value | undefined, name: string): Value | undefined {
  const isTable = typeof value === 'object' && value !== null && !(value instanceof Uint8Array)
  return isTable && Object.hasOwn(value, name) ? (value as Table)[name] : undefined
}
