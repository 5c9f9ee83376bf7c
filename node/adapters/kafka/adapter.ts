/** The Kafka adapter: turns each accepted socket into a connection, and tells the cluster where clients reach this node. */
import type { Socket } from 'node:net'
import { atMostEvery, systemClock } from '../../base/clock.ts'
import { formatHostPort, type HostPort } from '../../config/address.ts'
import type { AdapterHost, ProtocolHandler } from '../shared/adapter.ts'
import { requireAdvertised } from '../shared/advertise.ts'
import { Brokers, type KafkaPort } from './brokers.ts'
import { KafkaConnection } from './connection.ts'
import type { KafkaExternalOptions, KafkaOptions } from './options.ts'
import type { Services } from './request-context.ts'

const LOG_INTERVAL_MS = 1_000

export function createHandler(host: AdapterHost<KafkaOptions>): ProtocolHandler {
  return new KafkaHandler(host, 'kafka')
}

/** The second port differs from the first only in the addresses that its clients are told. */
export function createExternalHandler(host: AdapterHost<KafkaExternalOptions>): ProtocolHandler {
  const { kafka } = host.config.adapters
  return new KafkaHandler({ ...host, options: { ...kafka, advertise: host.options.advertise } }, 'kafkaExternal')
}

class KafkaHandler implements ProtocolHandler {
  readonly #services: Services
  readonly #connections = new Set<KafkaConnection>()

  constructor(host: AdapterHost<KafkaOptions>, port: KafkaPort) {
    const { config, options } = host
    requireAdvertised(config, port, options.advertise)
    const throttled = new Map<string, Services['warn']>()
    const warn: Services['warn'] = (message, fields) => {
      const log = throttled.getOrInsertComputed(message, () =>
        atMostEvery(systemClock, LOG_INTERVAL_MS, (...line: Parameters<Services['warn']>) =>
          config.logger.warn(...line),
        ),
      )
      log(message, fields)
    }
    this.#services = { host, brokers: new Brokers(host, port), warn }
  }

  start(address: HostPort): void {
    const { host, brokers } = this.#services
    brokers.start(host.options.advertise ?? formatHostPort(address))
  }

  serve(socket: Socket): void {
    const from = socket.remoteAddress
    const connection = new KafkaConnection(socket, this.#services, (error) =>
      this.#services.warn('closed a connection for Kafka', { from, reason: error.message }),
    )
    this.#connections.add(connection)
    void connection.ended.then(() => this.#connections.delete(connection))
  }

  /**
   * A rejected connection gets no bytes: Kafka has no error that a server can send before the client's first request.
   */
  encodeRejection(): string {
    return ''
  }

  async drain(graceMs: number): Promise<void> {
    this.#services.brokers.stop()
    await Promise.all([...this.#connections].map((connection) => connection.shutDown(graceMs)))
  }
}
