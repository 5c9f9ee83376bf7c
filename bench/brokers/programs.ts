/** Finds and starts the peers that are installed on this machine. */
import { existsSync, readdirSync } from 'node:fs'
import path from 'node:path'
import { refuseUsedPorts } from '../../node/cli/local/dev-ports.ts'
import type { BenchOptions, PeerName } from '../options.ts'
import type { Broker } from './broker.ts'
import { startNats } from './nats.ts'
import { startRabbitmq } from './rabbitmq.ts'
import { startRedis } from './redis.ts'

/** The ports reserved for a peer. RabbitMQ needs the most. */
export const PORTS = 10

/** The options of the broker with this number, among several that run at the same time. */
export function optionsApart(options: BenchOptions, number: number): BenchOptions {
  return { ...options, port: options.port + PORTS * number, directory: path.join(options.directory, `${number}`) }
}

interface Peer {
  readonly program: string
  start(options: BenchOptions, program: string): Promise<Broker>
}

const peers: Readonly<Record<PeerName, Peer>> = {
  nats: { program: 'nats-server', start: (options, program) => startNats(options, program, '2m') },
  'nats-sync': { program: 'nats-server', start: (options, program) => startNats(options, program, 'always') },
  rabbitmq: { program: 'rabbitmq-server', start: startRabbitmq },
  redis: { program: 'redis-server', start: (options, program) => startRedis(options, program, 'always') },
  'redis-everysec': { program: 'redis-server', start: (options, program) => startRedis(options, program, 'everysec') },
}

/** Returns the function that starts the peer. Undefined if the peer is not installed. */
export function findPeer(name: PeerName, options: BenchOptions): (() => Promise<Broker>) | undefined {
  const { program, start } = peers[name]
  const found = findProgram(program, options.programs)
  if (found === undefined) return undefined
  return async () => {
    await refuseUsedPorts({ port: options.port, nodes: PORTS })
    return start(options, found)
  }
}

/** Searches `folders`, then the PATH, then the sbin directories, which are not in every user's PATH. */
function findProgram(name: string, folders: readonly string[]): string | undefined {
  const given = folders.flatMap((folder) => [folder, path.join(folder, 'bin'), path.join(folder, 'sbin')])
  const usual = [...(process.env.PATH ?? '').split(path.delimiter), '/usr/sbin', '/usr/local/sbin']
  return [...given, ...usual].map((each) => path.join(each, name)).find((program) => existsSync(program))
}

/** Returns the first of `folders`, or of their folders `libs`, that has a jar whose name begins with `prefix`. */
export function findJars(prefix: string, folders: readonly string[]): string | undefined {
  return folders
    .flatMap((folder) => [folder, path.join(folder, 'libs')])
    .find((folder) => existsSync(folder) && readdirSync(folder).some((file) => file.startsWith(prefix)))
}
