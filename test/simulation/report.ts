/**
 * The summary of many runs, as text. Each simulator has a minimum coverage, since a simulator whose faults no longer
 * occur passes every check.
 */
import type { RunResult } from './result.ts'
import type { SimulatorName } from './simulators.ts'

export class Report<R extends RunResult<object>> {
  runs = 0
  healedMsMax = 0
  readonly failures: R[] = []
  readonly #minimumCoverage: Partial<Record<keyof R['counts'], number>>
  readonly #sums = new Map<keyof R['counts'], number>()

  constructor(minimumCoverage: Partial<Record<keyof R['counts'], number>>) {
    this.#minimumCoverage = minimumCoverage
  }

  add(result: R): void {
    this.runs++
    this.healedMsMax = Math.max(this.healedMsMax, result.healedMs)
    if (result.failure !== undefined) this.failures.push(result)
    for (const [name, value] of Object.entries(result.counts) as [keyof R['counts'], number][]) {
      this.#sums.set(name, (this.#sums.get(name) ?? 0) + value)
    }
  }

  /** The sum over all runs, scaled to a thousand. */
  perThousand(name: keyof R['counts']): number {
    return ((this.#sums.get(name) ?? 0) * 1000) / Math.max(1, this.runs)
  }

  /** One line for each count that is below its minimum. */
  missedCoverage(): string[] {
    return (Object.entries(this.#minimumCoverage) as [keyof R['counts'] & string, number][])
      .filter(([name, minimum]) => this.perThousand(name) < minimum)
      .map(
        ([name, minimum]) =>
          `${name}: ${Math.round(this.perThousand(name))} per 1,000 seeds, the minimum is ${minimum}`,
      )
  }

  lines(seconds: number): string[] {
    const rows = [...this.#sums.keys()].map((name) => [words(String(name)), this.perThousand(name)] as const)
    const perMinute = (this.runs * 60) / seconds
    return [
      `${this.runs} seeds in ${seconds.toFixed(1)} s (${Math.round(perMinute)} per minute); per 1,000 seeds:`,
      ...rows.map(([name, value]) => `  ${name.padEnd(20)} ${Math.round(value).toLocaleString('en').padStart(16)}`),
      `slowest recovery after the faults: ${Math.round(this.healedMsMax)} ms`,
    ]
  }
}

/** The description of a failed seed, with the command that replays it. */
export function describeFailure(
  { seed, failure }: Pick<RunResult<object>, 'seed' | 'failure'>,
  simulator: SimulatorName,
): string {
  if (failure === undefined) return `seed ${seed} passes`
  return [
    `seed ${seed} fails: ${failure.message}`,
    'the last steps:',
    ...failure.trace.map((line) => `  ${line}`),
    `replay: npm run sim -- ${simulator} --seed ${seed}`,
    'once the cause is fixed, add the seed to test/system/regressions.test.ts',
  ].join('\n')
}

/** messagesDropped → messages dropped */
function words(name: string): string {
  return name.replace(/[A-Z]/g, (letter) => ` ${letter.toLowerCase()}`)
}
