/** Runs the programs of Apache Kafka from its jars. */
import { execFile } from 'node:child_process'
import path from 'node:path'
import { promisify } from 'node:util'
import { findJars } from '../brokers/programs.ts'
import type { Work } from '../protocols/rounds.ts'

const TOOL_TIMEOUT_MS = 600_000

export class KafkaTools {
  /** The command that starts a class. */
  readonly java: readonly [string, ...string[]]

  /** One of `folders` has the jars, or is a distribution of Kafka 4.2 or later. */
  constructor(folders: readonly string[]) {
    const jars = findJars('kafka-tools', folders)
    if (jars === undefined) throw new Error("the workload kafka needs Java, and --programs with Kafka's jars")
    this.java = ['java', '-cp', path.join(jars, '*'), '-Dorg.slf4j.simpleLogger.defaultLogLevel=error']
  }

  /** Resolves with the standard output. */
  async run(name: string, args: readonly string[]): Promise<string> {
    const [program, ...options] = this.java
    return (await promisify(execFile)(program, [...options, name, ...args], { timeout: TOOL_TIMEOUT_MS })).stdout
  }

  /**
   * Produces random letters, or random lines of `file` if it is given. `settings` are those of the producer. Throws
   * unless all records were confirmed.
   */
  async produce({ address, topic, count, size }: Records, settings: readonly string[], file?: string): Promise<Work> {
    const output = await this.run('org.apache.kafka.tools.ProducerPerformance', [
      ...['--bootstrap-server', address, '--topic', topic, '--num-records', `${count}`, '--throughput', '-1'],
      ...(file === undefined ? ['--record-size', `${size}`] : ['--payload-file', file]),
      ...['--print-metrics', '--command-property', 'acks=all', ...settings],
    ])
    const rate = figureOf(output, new RegExp(`^${count} records sent, ([\\d.]+) records/sec.*50th`, 'm'))
    const bytes = figureOf(output, /^producer-metrics:outgoing-byte-total:.* ([\d.]+)$/m)
    return { count, seconds: count / rate, totals: { 'network B': bytes } }
  }

  /** Reads the topic with a new consumer group. The time that it takes to join does not count. */
  async consume({ address, topic, count }: Records): Promise<Work> {
    const output = await this.run('org.apache.kafka.tools.ConsumerPerformance', [
      ...['--bootstrap-server', address, '--topic', topic, '--num-records', `${count}`],
      ...['--timeout', '60000', '--print-metrics'],
    ])
    const rate = figureOf(output, new RegExp(`, ${count}, .*, ([\\d.]+)$`, 'm'))
    const bytes = figureOf(output, /^consumer-metrics:incoming-byte-total:.* ([\d.]+)$/m)
    return { count, seconds: count / rate, totals: { 'network B': bytes } }
  }

  /** Produces each record when the previous one has been fetched. */
  async roundTrips({ address, topic, count, size }: Records): Promise<Work> {
    const output = await this.run('org.apache.kafka.tools.EndToEndLatency', [
      ...['--bootstrap-server', address, '--topic', topic, '--num-records', `${count}`],
      ...['--record-size', `${size}`, '--producer-acks', 'all'],
    ])
    return { count, seconds: (count * figureOf(output, /^Avg latency: ([\d.]+)/m)) / 1000 }
  }
}

export interface Records {
  readonly address: string
  readonly topic: string
  readonly count: number
  readonly size: number
}

function figureOf(output: string, pattern: RegExp): number {
  const figure = pattern.exec(output)?.[1]
  if (figure === undefined) throw new Error(`a tool of Kafka has not finished its load: ${output.slice(-300)}`)
  return Number(figure)
}
