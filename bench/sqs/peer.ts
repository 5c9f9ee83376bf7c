/** One process of ElasticMQ, which keeps its messages in memory. */
import { existsSync, mkdirSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { refuseUsedPorts } from '../../node/cli/local/dev-ports.ts'
import { ServerProcess } from '../brokers/server-process.ts'
import { SqsConnection } from './connection.ts'

const HOST = '127.0.0.1'

export class ElasticMqPeer {
  readonly server: string
  readonly #port: number
  readonly #directory: string
  #process: ServerProcess | undefined

  /** It takes two ports. The second one is for its statistics. */
  constructor(port: number, directory: string) {
    this.server = `${HOST}:${port}`
    this.#port = port
    this.#directory = directory
  }

  /** `folder` has the jars, or its folder `libs` has them. */
  async start(folder: string | undefined): Promise<void> {
    const hasJars = (each: string) =>
      existsSync(each) && readdirSync(each).some((file) => file.startsWith('elasticmq-server'))
    const jars = (folder === undefined ? [] : [folder, path.join(folder, 'libs')]).find(hasJars)
    if (jars === undefined) throw new Error("the workload sqs needs Java, and --programs with ElasticMQ's jars")
    await refuseUsedPorts({ port: this.#port, nodes: 2 })
    rmSync(this.#directory, { recursive: true, force: true })
    mkdirSync(this.#directory, { recursive: true })
    const file = path.join(this.#directory, 'elasticmq.conf')
    const settings = [
      'include classpath("application.conf")',
      `node-address { host = "${HOST}", port = ${this.#port} }`,
      `rest-sqs { bind-hostname = "${HOST}", bind-port = ${this.#port} }`,
      `rest-stats { bind-hostname = "${HOST}", bind-port = ${this.#port + 1} }`,
    ]
    writeFileSync(file, `${settings.join('\n')}\n`)
    const options = ['-Xmx1g', `-Dconfig.file=${file}`, '-cp', path.join(jars, '*')]
    this.#process = new ServerProcess('ElasticMQ', ['java', ...options, 'org.elasticmq.server.Main'], `${file}.log`)
    await this.#process.ready(async () => {
      const connection = await SqsConnection.open(this.server)
      await connection.call('ListQueues', {}).finally(() => connection.close())
    })
  }

  async stop(): Promise<void> {
    await this.#process?.stop()
  }
}
