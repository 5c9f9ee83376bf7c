/** One broker in a comparison, and its results. */
import type { Broker } from '../brokers/broker.ts'
import type { BenchOptions } from '../options.ts'
import { formatFigure } from '../stats/figures.ts'
import {
  BrokerBench,
  type Figures,
  type Row,
  removeBroker,
  runUntilStopped,
  type Workload,
} from '../workloads/workload.ts'

export interface Result extends Row {
  readonly runs: Figures[]
  readonly problems: string[]
}

/** A broker and its figures for one workload. */
export interface Entry {
  readonly contender: Contender
  readonly result: Result
}

export class Contender {
  readonly name: string
  /** The version, and the guarantee of a publish confirmation. Known after the first start. */
  meaning: string | undefined
  readonly #start: () => Promise<Broker>
  readonly #options: BenchOptions
  readonly #stopped: AbortSignal
  /** Present while a cluster is running. */
  #bench: BrokerBench | undefined

  constructor(name: string, start: () => Promise<Broker>, options: BenchOptions, stopped: AbortSignal) {
    this.name = name
    this.#start = start
    this.#options = options
    this.#stopped = stopped
  }

  /**
   * Calls `use` with a new cluster, or under `--reuse` with that of the previous call unless it failed. A failure is
   * recorded in `result`, so that the other brokers can continue.
   */
  async run(workload: Workload, result: Result, use: (bench: BrokerBench) => Promise<void>): Promise<void> {
    const problems: string[] = []
    try {
      this.#bench ??= new BrokerBench(this.#options, await this.#start())
      const bench = this.#bench
      this.meaning = `${bench.broker.version}: ${bench.broker.confirms}`
      await runUntilStopped(bench, use, this.#stopped)
      problems.push(...bench.problems.splice(0))
      if (!this.#options.reuse) await this.stop()
    } catch (error) {
      await this.stop()
      this.#stopped.throwIfAborted()
      problems.push(`${workload.name}, ${this.name}: ${error instanceof Error ? error.message : error}`)
    }
    for (const problem of problems) process.stderr.write(`  ! ${problem}\n`)
    result.problems.push(...problems)
  }

  async stop(): Promise<void> {
    const bench = this.#bench
    this.#bench = undefined
    if (bench !== undefined) await removeBroker(bench.broker)
  }
}

export function addRun({ name, compared }: Workload, result: Result, figures: Figures): void {
  result.runs.push(figures)
  process.stderr.write(`${name}, ${result.name}: ${compared} ${formatFigure(figures[compared]!)}\n`)
}
