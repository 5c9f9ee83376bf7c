/**
 * The beginning of an AMQP connection: who the client is, how large frames may be, how often heartbeats come, and the
 * virtual host. RabbitMQ accepts and refuses the same.
 */
import type { Client } from '../../../client/index.ts'
import { MeshError } from '../../../wire/errors.ts'
import type { Login } from '../shared/login.ts'
import { AmqpError } from './codec/errors.ts'
import type { Method, Table, Value } from './codec/types.ts'
import { MECHANISMS, readLogin } from './login.ts'

const CHANNEL_MAX = 2047
export const FRAME_MAX = 128 * 1024
const FRAME_MIN = 4096
/** The heartbeat interval that the node proposes, seconds. */
const HEARTBEAT_SECONDS = 60
/** Three such texts fit into the name of a client. */
const NAME_CHARS_MAX = 70

/** What the two sides have agreed on. */
export interface Agreement {
  readonly client: Client
  readonly login: Login
  readonly channelMax: number
  /** The client understands `connection.blocked`. */
  readonly hearsOfBlocks: boolean
  /** The client expects `basic.cancel` when a queue of its consumers is gone. */
  readonly hearsOfCancels: boolean
}

export interface NegotiationUser {
  readonly serverProperties: Table
  send(method: Method): void
  /** Connects the SDK client of the connection. `name` is for listings. Rejects with MeshError. */
  connect(login: Login, name: string): Promise<Client>
  /** Reads nothing more until `resume`. */
  pause(): void
  resume(): void
  /** Both sides use these limits from now on. No heartbeats: 0 seconds. */
  tuned(limits: { readonly frameMax: number; readonly heartbeatSeconds: number }): void
  agreed(agreement: Agreement): void
  failed(error: unknown): void
  /** The client is refused, and cannot be told why. */
  hangUp(): void
}

export class Negotiation {
  readonly #user: NegotiationUser
  #expected: 'connection.start-ok' | 'connection.tune-ok' | 'connection.open' = 'connection.start-ok'
  #login: Login = { user: '', password: '', isAnonymous: false }
  #client: Client | undefined
  #properties: Table = {}
  #channelMax = CHANNEL_MAX

  constructor(user: NegotiationUser) {
    this.#user = user
  }

  /** The SDK client, as soon as the login has succeeded. */
  get client(): Client | undefined {
    return this.#client
  }

  start(): void {
    const { serverProperties } = this.#user
    const [mechanisms, locales] = [Buffer.from(MECHANISMS), Buffer.from('en_US')]
    this.#user.send({
      name: 'connection.start',
      versionMajor: 0,
      versionMinor: 9,
      serverProperties,
      mechanisms,
      locales,
    })
  }

  /** Throws AmqpError. */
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
    this.#login = readLogin(mechanism, response)
    this.#user.pause()
    this.#user.connect(this.#login, nameOf(clientProperties)).then(
      (client) => {
        this.#client = client
        this.#expected = 'connection.tune-ok'
        const limits = { channelMax: CHANNEL_MAX, frameMax: FRAME_MAX, heartbeat: HEARTBEAT_SECONDS }
        this.#user.send({ name: 'connection.tune', ...limits })
        this.#user.resume()
      },
      (error: unknown) => this.#refuse(error, mechanism),
    )
  }

  #refuse(error: unknown, mechanism: string): void {
    const isWrong = error instanceof MeshError && error.code === 'Unauthorized'
    if (!isWrong) return this.#user.failed(error)
    // Clients without this capability take a close at this point for a broken protocol.
    if (!this.#can('authentication_failure_close')) return this.#user.hangUp()
    const text = `Login was refused using authentication mechanism ${mechanism}`
    this.#user.failed(new AmqpError(403, text, { cause: error }))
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
    // Zero means that the client has no limit of its own.
    this.#channelMax = channelMax || CHANNEL_MAX
    this.#expected = 'connection.open'
    this.#user.tuned({ frameMax: frameMax || FRAME_MAX, heartbeatSeconds: heartbeat })
  }

  /** Some clients read an address that ends in `/` as the virtual host without a name. */
  #open(virtualHost: string): void {
    if (virtualHost !== '/' && virtualHost !== '') throw new AmqpError(530, `vhost ${virtualHost} not found`)
    this.#user.send({ name: 'connection.open-ok' })
    this.#user.agreed({
      client: this.#client!,
      login: this.#login,
      channelMax: this.#channelMax,
      hearsOfBlocks: this.#can('connection.blocked'),
      hearsOfCancels: this.#can('consumer_cancel_notify'),
    })
  }

  #can(capability: string): boolean {
    return fieldOf(this.#properties.capabilities, capability) === true
  }
}

/** Returns how listings show the client: by the name that it gives its connection, and by its library. */
function nameOf(properties: Table): string {
  const { connection_name: name, product, version } = properties
  const library = [product, version].map((text) => (typeof text === 'string' ? text.slice(0, NAME_CHARS_MAX) : ''))
  const about = [library.join(' ').trim(), 'AMQP'].filter((text) => text !== '').join(', ')
  return typeof name === 'string' && name !== '' ? `${name.slice(0, NAME_CHARS_MAX)} (${about})` : about
}

function fieldOf(value: Value | undefined, name: string): Value | undefined {
  const isTable = typeof value === 'object' && value !== null && !(value instanceof Uint8Array)
  return isTable && Object.hasOwn(value, name) ? (value as Table)[name] : undefined
}
