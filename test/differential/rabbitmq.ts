/** One node of RabbitMQ 4 on loopback, with its files in a temporary folder. */
import { existsSync, mkdtempSync, realpathSync, rmSync, writeFileSync } from 'node:fs'
import os from 'node:os'
import path from 'node:path'
import process from 'node:process'
import { connect } from 'amqplib'
import { ServerProcess } from '../../bench/brokers/server-process.ts'

/** Where scripts/install-programs.js puts RabbitMQ. */
const INSTALLED = path.resolve(import.meta.dirname, '../../node_modules/.cache/rabbitmq/bin')

export interface Rabbitmq {
  readonly port: number
  close(): Promise<void>
}

/**
 * `ports` are for clients, for Erlang's distribution, and for its port mapper. A fourth one turns on the plugins for
 * management and shovels, and is the port of the management API.
 */
export async function startRabbitmq(ports: readonly number[], virtualHosts: readonly string[]): Promise<Rabbitmq> {
  const [port, distributionPort, mapperPort, managementPort] = ports
  const program = findProgram()
  const folder = mkdtempSync(path.join(os.tmpdir(), 'meshmq-rabbitmq-'))
  const file = (name: string) => path.join(folder, name)
  const plugins = ['rabbitmq_consistent_hash_exchange']
  const settings = [`load_definitions = ${file('definitions.json')}`, 'log.file.level = critical']
  if (managementPort !== undefined) {
    plugins.push('rabbitmq_management', 'rabbitmq_shovel')
    settings.push(
      `management.tcp.port = ${managementPort}`,
      'management.tcp.ip = 127.0.0.1',
      'collect_statistics_interval = 200',
    )
  }
  writeFileSync(file('plugins'), `[${plugins.join(',')}].\n`)
  writeFileSync(file('definitions.json'), JSON.stringify(definitionsOf(virtualHosts)))
  writeFileSync(file('rabbitmq.conf'), `${settings.join('\n')}\n`)
  // By default, quorum queues update their statistics only every five seconds.
  const quorumStatistics = managementPort === undefined ? '' : ' -rabbit quorum_tick_interval 200'
  const environment = {
    // Erlang's own programs may be beside RabbitMQ's.
    PATH: [path.dirname(program), process.env.PATH].join(path.delimiter),
    HOME: folder,
    ERL_FLAGS: '-kernel inet_dist_use_interface {127,0,0,1}',
    ERL_EPMD_ADDRESS: '127.0.0.1',
    ERL_EPMD_PORT: `${mapperPort}`,
    RABBITMQ_ALLOW_INPUT: '1',
    RABBITMQ_NODENAME: 'differential@localhost',
    RABBITMQ_NODE_IP_ADDRESS: '127.0.0.1',
    RABBITMQ_NODE_PORT: `${port}`,
    RABBITMQ_DIST_PORT: `${distributionPort}`,
    // With one scheduler, every queue gets CPU time during a client's round trip, however busy the machine is.
    RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS: `-noinput +S 1:1 +sbwt none +sbwtdcpu none +sbwtdio none${quorumStatistics}`,
    RABBITMQ_MNESIA_BASE: file('data'),
    RABBITMQ_LOG_BASE: file('log'),
    RABBITMQ_CONFIG_FILE: file('rabbitmq.conf'),
    RABBITMQ_ENABLED_PLUGINS_FILE: file('plugins'),
    RABBITMQ_CONF_ENV_FILE: file('none'),
  }
  const mapperCommand = ['epmd', '-port', `${mapperPort}`, '-address', '127.0.0.1'] as const
  const mapper = new ServerProcess("Erlang's port mapper", mapperCommand, file('epmd.out'), environment)
  // The program in the PATH may be a wrapper that runs RabbitMQ as another user.
  const unwrapped = path.join(path.dirname(realpathSync(program)), 'rabbitmq-server')
  const server = new ServerProcess('RabbitMQ', [unwrapped], file('rabbitmq.out'), environment)
  const close = async () => {
    await server.stop()
    await mapper.stop()
    rmSync(folder, { recursive: true, force: true })
  }
  const connection = await server.ready(() => connect(`amqp://127.0.0.1:${port}`))
  const { version } = connection.connection.serverProperties
  await connection.close()
  if (version.startsWith('4.')) return { port: port!, close }
  await close()
  throw new Error(`${program} is RabbitMQ ${version}, not 4: run \`node scripts/install-programs.js rabbitmq\``)
}

function findProgram(): string {
  const folders = [INSTALLED, ...(process.env.PATH ?? '').split(path.delimiter)]
  const program = folders.map((folder) => path.join(folder, 'rabbitmq-server')).find((each) => existsSync(each))
  if (program === undefined) throw new Error('RabbitMQ is missing: run `node scripts/install-programs.js rabbitmq`')
  return program
}

function definitionsOf(virtualHosts: readonly string[]): object {
  return {
    users: [{ name: 'guest', password: 'guest', tags: ['administrator'] }],
    vhosts: virtualHosts.map((name) => ({ name })),
    permissions: virtualHosts.map((vhost) => ({ user: 'guest', vhost, configure: '.*', write: '.*', read: '.*' })),
  }
}
