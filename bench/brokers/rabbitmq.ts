/** The nodes of an installed RabbitMQ. */
import { execFile } from 'node:child_process'
import { mkdirSync, realpathSync, rmSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { promisify } from 'node:util'
import { connect } from 'amqplib'
import type { BenchOptions } from '../options.ts'
import { AmqpBroker } from './amqp.ts'
import { type Broker, nodeNumbers, whenReady } from './broker.ts'
import { ServerProcess } from './server-process.ts'

export function startRabbitmq(options: BenchOptions, program: string): Promise<Broker> {
  return whenReady(new RabbitmqBroker(options, program))
}

class RabbitmqBroker extends AmqpBroker {
  version = ''
  readonly confirms = 'a majority has synced the message'
  readonly urls: readonly string[]
  readonly directory: string
  readonly #program: string
  /** The ports are for clients, between the nodes, for `rabbitmqctl`, and the one of Erlang's port mapper. */
  readonly #port: number
  #portMapper: ServerProcess | undefined
  readonly #nodes: ServerProcess[] = []

  constructor(options: BenchOptions, program: string) {
    super(options)
    this.#program = program
    this.#port = options.port
    this.directory = path.join(options.directory, 'rabbitmq')
    this.urls = nodeNumbers(options).map((i) => `amqp://guest:guest@127.0.0.1:${options.port + i}`)
  }

  get pids(): number[] {
    return this.#nodes.map(({ pid }) => pid)
  }

  async ready(): Promise<void> {
    this.#prepare()
    // A node joins the cluster of those that run before it.
    for (const [i, url] of this.urls.entries()) {
      const log = path.join(this.directory, `${nodeName(i)}.out`)
      const node = new ServerProcess(
        `RabbitMQ node ${i + 1}`,
        [this.#own('rabbitmq-server')],
        log,
        this.#environment(i),
      )
      this.#nodes.push(node)
      const connection = await node.ready(() => connect(url))
      this.version = connection.connection.serverProperties.version
      await connection.close()
    }
  }

  protected async replicas(queue: string): Promise<number> {
    const args = ['-q', '-n', nodeName(0), 'list_queues', '--no-table-headers', 'name', 'members']
    const { stdout } = await promisify(execFile)(this.#own('rabbitmqctl'), args, { env: this.#environment(0) })
    const line = stdout.split('\n').find((text) => text.startsWith(`${queue}\t`)) ?? ''
    return line.match(/bench\d@localhost/g)?.length ?? 0
  }

  protected async stopNodes(): Promise<void> {
    await Promise.all(this.#nodes.map((node) => node.stop()))
    await this.#portMapper?.stop()
  }

  /** RabbitMQ's own program. The one in the PATH may be a wrapper that runs RabbitMQ as another user. */
  #own(name: string): string {
    return path.join(path.dirname(realpathSync(this.#program)), name)
  }

  #prepare(): void {
    rmSync(this.directory, { recursive: true, force: true })
    mkdirSync(this.directory, { recursive: true })
    writeFileSync(path.join(this.directory, '.erlang.cookie'), 'MESHMQBENCH', { mode: 0o400 })
    writeFileSync(path.join(this.directory, 'plugins'), '[].\n')
    for (const i of this.urls.keys()) {
      // A node waits until at least two of those on its list run. So each one lists itself and those that start before
      // it.
      const members = nodeNumbers({ nodes: i + 1 }).map(
        (k) => `cluster_formation.classic_config.nodes.${k + 1} = ${nodeName(k)}`,
      )
      const settings = [
        'cluster_formation.peer_discovery_backend = classic_config',
        'log.file.level = warning',
        ...members,
      ]
      writeFileSync(path.join(this.directory, `${nodeName(i)}.conf`), `${settings.join('\n')}\n`)
    }
    const command = ['epmd', '-port', `${this.#port + 9}`, '-address', '127.0.0.1'] as const
    const log = path.join(this.directory, 'epmd.out')
    this.#portMapper = new ServerProcess("Erlang's port mapper", [...command], log, this.#environment(0))
  }

  #environment(i: number): NodeJS.ProcessEnv {
    const { directory } = this
    return {
      // Erlang's own programs may be beside RabbitMQ's.
      PATH: [path.dirname(this.#program), process.env.PATH].join(path.delimiter),
      HOME: directory,
      // Also for the short-lived nodes that RabbitMQ and its tools start.
      ERL_FLAGS: '-kernel inet_dist_use_interface {127,0,0,1}',
      ERL_EPMD_ADDRESS: '127.0.0.1',
      ERL_EPMD_PORT: `${this.#port + 9}`,
      RABBITMQ_ALLOW_INPUT: '1',
      RABBITMQ_NODENAME: nodeName(i),
      RABBITMQ_NODE_IP_ADDRESS: '127.0.0.1',
      RABBITMQ_NODE_PORT: `${this.#port + i}`,
      RABBITMQ_DIST_PORT: `${this.#port + 3 + i}`,
      RABBITMQ_CTL_DIST_PORT_MIN: `${this.#port + 6}`,
      RABBITMQ_CTL_DIST_PORT_MAX: `${this.#port + 8}`,
      RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS: '-noinput',
      RABBITMQ_MNESIA_BASE: path.join(directory, 'data'),
      RABBITMQ_LOG_BASE: path.join(directory, 'log'),
      RABBITMQ_CONFIG_FILE: path.join(directory, nodeName(i)),
      RABBITMQ_ENABLED_PLUGINS_FILE: path.join(directory, 'plugins'),
      RABBITMQ_CONF_ENV_FILE: path.join(directory, 'none'),
    }
  }
}

function nodeName(i: number): string {
  return `bench${i + 1}@localhost`
}
