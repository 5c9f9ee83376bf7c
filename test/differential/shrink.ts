/** Reduces a scenario on which the brokers disagree, and formats it. */
import type { Comparison } from './compare.ts'
import { type Scenario, type Script, show, showStep } from './scenario.ts'

/** The most scenarios that are tried. */
const TRIES_MAX = 200

export interface Failure extends Comparison {
  readonly scenario: Scenario
}

/** Removes channels, then ever smaller runs of steps, as long as some mismatch remains. */
export async function shrink(failure: Failure, compare: (scenario: Scenario) => Promise<Comparison>): Promise<Failure> {
  let smallest = failure
  let tries = 0
  const attempt = async (changes: Partial<Scenario>) => {
    if (++tries > TRIES_MAX) return false
    const scenario = { ...smallest.scenario, ...changes }
    const comparison = await compare(scenario).catch(() => undefined)
    if (comparison?.mismatch === undefined) return false
    smallest = { ...comparison, scenario }
    return true
  }
  for (const script of failure.scenario.scripts) if (await attempt({ scripts: [script] })) break
  await attempt({ ending: { kind: 'close' } })
  for (const i of smallest.scenario.scripts.keys()) {
    const script = (): Script => smallest.scenario.scripts[i]!
    for (const size of [32, 16, 8, 4, 2, 1, 1]) {
      for (let to = script().steps.length; to >= size; to -= size) {
        const steps = script().steps.toSpliced(to - size, size)
        await attempt({ scripts: smallest.scenario.scripts.with(i, { ...script(), steps }) })
      }
    }
  }
  return smallest
}

export function showFailure({ scenario, references, mismatch }: Failure): string {
  const channels = references.flatMap(({ plan, barrier }, i) => [
    `channel ${i + 1}:`,
    ...plan.flatMap((each) => [...(each.barrier ? ['  (waits)'] : []), `  ${showStep(each.action)}`]),
    ...(barrier ? ['  (waits)'] : []),
  ])
  return [`virtual host ${scenario.virtualHost}`, ...channels, `ending: ${show(scenario.ending)}`, mismatch].join('\n')
}
