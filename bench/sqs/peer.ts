/** One process of ElasticMQ, which keeps its messages in memory. */
import { mkdirSync, rmSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { refuseUsedPorts } from '../../node/cli/local/dev-ports.ts'
import { findJars } from '../brokers/programs.ts'
import { ServerProcess } from '../brokers/server-process.ts'
import type { BenchOptions } from '../options.ts'
import type { Server } from '../protocols/servers.ts'
import { SqsConnection } from './connection.ts'

const HOST = '127.0.0.1'

/** Takes two ports; the second one is for its statistics. One of `programs` has the jars. */
export async function startElasticMq(options: BenchOptions): Promise<Server> {
  const { port, programs } = options
  const directory = path.join(options.directory, 'elasticmq')
  const jars = findJars('elasticmq-server', programs)
  if (jars === undefined) throw new Error("the peer elasticmq needs Java, and --programs with ElasticMQ's jars")
  await refuseUsedPorts({ port, nodes: 2 })
  rmSync(directory, { recursive: true, force: true })
  mkdirSync(directory, { recursive: true })
  const file = path.join(directory, 'elasticmq.conf')
  const settings = [
    'include classpath("application.conf")',
    `node-address { host = "${HOST}", port = ${port} }`,
    `rest-sqs { bind-hostname = "${HOST}", bind-port = ${port} }`,
    `rest-stats { bind-hostname = "${HOST}", bind-port = ${port + 1} }`,
  ]
  writeFileSync(file, `${settings.join('\n')}\n`)
  const address = `${HOST}:${port}`
  const flags = ['-Xmx1g', `-Dconfig.file=${file}`, '-cp', path.join(jars, '*')]
  const startedMs = performance.now()
  const server = new ServerProcess('ElasticMQ', ['java', ...flags, 'org.elasticmq.server.Main'], `${file}.log`)
  await server.ready(async () => {
    const connection = await SqsConnection.open(address)
    await connection.call('ListQueues', {}).finally(() => connection.close())
  })
  return { addresses: [address], pids: [server.pid], startMs: performance.now() - startedMs, stop: () => server.stop() }
}
