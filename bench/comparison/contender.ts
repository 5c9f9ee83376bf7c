/** One broker in a comparison, and its results. */
import type { Broker } from '../brokers/broker.ts'
import type { BenchOptions } from '../options.ts'
import { formatFigure } from '../stats/figures.ts'
import { BrokerBench, type Figures, type Row, runOn, type Workload } from '../workloads/workload.ts'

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

  constructor(name: string, start: () => Promise<Broker>, options: BenchOptions, stopped: AbortSignal) {
    this.name = name
    this.#start = start
    this.#options = options
    this.#stopped = stopped
  }

  /** Calls `use` with a new cluster. A failure is recorded in `result`, so that the other brokers can continue. */
  async run(workload: Workload, result: Result, use: (bench: BrokerBench) => Promise<void>): Promise<void> {
    const problems: string[] = []
    try {
      const broker = await this.#start()
      this.meaning = `${broker.version}: ${broker.confirms}`
      const bench = new BrokerBench(this.#options, broker)
      await runOn(bench, use, this.#stopped)
      problems.push(...bench.problems)
    } catch (error) {
      this.#stopped.throwIfAborted()
      problems.push(`${workload.name}, ${this.name}: ${error instanceof Error ? error.message : error}`)
    }
    for (const problem of problems) process.stderr.write(`  ! ${problem}\n`)
    result.problems.push(...problems)
  }
}

export function addRun({ name, compared }: Workload, result: Result, figures: Figures): void {
  result.runs.push(figures)
  process.stderr.write(`${name}, ${result.name}: ${compared} ${formatFigure(figures[compared]!)}\n`)
}
