/** The sentinel port: serves its connections, advertises its address, and publishes the changes of the master. */
import { atMostEvery, every, systemClock } from '../../../base/clock.ts'
import { formatHostPort } from '../../../config/address.ts'
import type { AdapterHost, ProtocolHandler } from '../../shared/adapter.ts'
import { keepAdvertised, requireAdvertised } from '../../shared/advertise.ts'
import type { RedisSentinelOptions } from '../options.ts'
import { encodeRejection } from '../rejection.ts'
import { Statistics } from '../statistics.ts'
import type { SentinelServices } from './commands.ts'
import { SentinelConnection } from './connection.ts'
import { type Instance, SENTINEL_PROTOCOL, Topology } from './topology.ts'

/** How often the node looks for a change of the master, milliseconds. */
const POLL_MS = 100
const LOGIN_CHECK_MS = 1_000
const LOG_INTERVAL_MS = 10_000

export function createHandler(host: AdapterHost<RedisSentinelOptions>): ProtocolHandler {
  const { config, options } = host
  requireAdvertised(config, 'redisSentinel', options.advertise)
  const connections = new Set<SentinelConnection>()
  const stop = new AbortController()
  const topology = new Topology(host, stop.signal)
  const names = [...new Set(options.masters ?? ['mymaster'])]
  const services: SentinelServices = {
    host,
    topology,
    names,
    statistics: new Statistics(),
    warn: atMostEvery(systemClock, LOG_INTERVAL_MS, (message, fields) => config.logger.warn(message, fields)),
  }
  let lastId = 0
  let announced: Instance | undefined
  let isDown = false

  function publish(channel: string, textOf: (name: string) => string): void {
    for (const name of names) for (const connection of connections) connection.publish(channel, textOf(name))
  }

  function publishChanges(): void {
    const master = topology.refreshMaster()
    const old = announced ?? master
    if (old === undefined) return
    // The first master is announced too, since clients may have subscribed before this node knew one.
    if (master !== undefined && master.address !== announced?.address) {
      publish('+switch-master', (name) => `${name} ${old.host} ${old.port} ${master.host} ${master.port}`)
    } else if (isDown !== (master === undefined)) {
      for (const event of ['sdown', 'odown'])
        publish(`${isDown ? '-' : '+'}${event}`, (name) => `master ${name} ${old.host} ${old.port}`)
    }
    announced = master ?? announced
    isDown = master === undefined
  }

  function checkLogins(): void {
    for (const connection of connections) connection.checkLogin()
  }

  return {
    start(address): void {
      const advertised = options.advertise ?? formatHostPort(address)
      stop.signal.addEventListener('abort', keepAdvertised(host, SENTINEL_PROTOCOL, advertised))
      stop.signal.addEventListener('abort', every(systemClock, POLL_MS, publishChanges))
      stop.signal.addEventListener('abort', every(systemClock, LOGIN_CHECK_MS, checkLogins))
    },
    serve(socket): void {
      const connection = new SentinelConnection(socket, services, ++lastId)
      connections.add(connection)
      socket.once('close', () => connections.delete(connection))
    },
    encodeRejection,
    async drain(): Promise<void> {
      stop.abort()
    },
  }
}
