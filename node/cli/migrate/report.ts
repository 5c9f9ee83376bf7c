/** Prints the progress and the results of a migration: as lines of text, or as one JSON object at the end. */
import { counted } from '../../../wire/counted.ts'
import { printJson, printLine, printNote, printTable } from '../io/output.ts'
import { Progress } from '../io/progress.ts'
import { approximateSize } from '../io/size.ts'
import { type Check, shownAmount } from './check.ts'
import type { Migration } from './server.ts'
import type { Verification } from './verify.ts'

const BAR_WIDTH = 30

/** The output of `--json`. It has the phases that were finished. */
interface Results {
  check?: Check
  copy?: { readonly keys: number; readonly resumed: boolean }
  verification?: Verification & { sourceWrites?: Record<string, number> }
}

export class Report {
  readonly #isJson: boolean
  readonly #results: Results = {}

  constructor(isJson: boolean) {
    this.#isJson = isJson
  }

  /** Undefined if there was no check. */
  get selectedKeys(): number | undefined {
    return this.#results.check?.keys
  }

  begin({ source, destination }: Migration): Promise<void> {
    const [from, to] = [source, destination].map(({ product, endpoint }) => `${product} at ${endpoint.address}`)
    return this.#say(`from ${from} to ${to}`)
  }

  async checked(check: Check): Promise<void> {
    this.#results.check = check
    if (!this.#isJson) await printCheck(check)
  }

  dryRunPassed(canResume: boolean): Promise<void> {
    return this.#say(canResume ? 'the interrupted copy can resume' : 'the keys can be copied')
  }

  resuming(): Promise<void> {
    return this.#say('resuming an interrupted migration')
  }

  copied(keys: number, resumed: boolean): Promise<void> {
    this.#results.copy = { keys, resumed }
    return this.#say(`copied ${counted(keys, 'key')}`)
  }

  async compared(verification: Verification): Promise<void> {
    this.#results.verification = { ...verification }
    for (const { key, difference } of verification.examples) await this.#say(`${key}: ${difference}`)
  }

  addSourceWrites(writes: Record<string, number>): void {
    this.#results.verification!.sourceWrites = writes
  }

  verified(): Promise<void> {
    const { keys, hiddenKeys: source, hiddenDestinationKeys: destination } = this.#results.verification!
    const limits = Object.entries({ source, destination }).flatMap(([side, count]) =>
      count === undefined
        ? []
        : `the ${side}'s user cannot see ${counted(count, 'other, which was', 'others, which were')} not compared`,
    )
    return this.#say(`verified ${counted(keys, 'key')}: ${limits.join('; ') || 'both sides are equal'}`)
  }

  warn(warning: string): Promise<void> {
    return this.#say(`warning: ${warning}`)
  }

  /** Prints to stderr the warnings that the check has not reported. */
  warnUnlessChecked(warnings: readonly string[]): void {
    for (const each of warnings) if (!this.#results.check?.warnings.includes(each)) printNote(`warning: ${each}`)
  }

  async end(): Promise<void> {
    if (this.#isJson && Object.keys(this.#results).length > 0) await printJson(this.#results)
  }

  async #say(line: string): Promise<void> {
    if (!this.#isJson) await printLine(line)
  }
}

export function writesText(writes: Readonly<Record<string, number>>): string {
  return Object.entries(writes)
    .map(([name, calls]) => `${calls} ${name.toUpperCase()}`)
    .join(', ')
}

export async function withProgress<Value>(
  step: string,
  total: number | undefined,
  work: (onProgress: (keys: number) => void) => Promise<Value>,
): Promise<Value> {
  const progress = new Progress((done, perSecond) => {
    if (!total) return `${step}: ${counted(done, 'key')}, ${perSecond}/s`
    const bar = '#'.repeat(Math.floor(BAR_WIDTH * Math.min(1, done / total))).padEnd(BAR_WIDTH, '.')
    return `${step} [${bar}] ${done} of ${counted(total, 'key')}, ${perSecond}/s`
  })
  return work((keys) => progress.update(keys)).finally(() => progress.end())
}

async function printCheck({ keys, bytes, types, frameworks, callsPerSecond, limits, heapMiB, warnings }: Check) {
  const byType = Object.entries(types).map(([type, count]) => `${count} ${type}`)
  await printLine(
    `selected: ${counted(keys, 'key')} with ${approximateSize(bytes)}${keys > 0 ? ` (${byType.join(', ')})` : ''}`,
  )
  if (frameworks.length > 0) await printLine(`frameworks: ${frameworks.join(', ')}`)
  if (callsPerSecond !== undefined) await printLine(`calls: ${callsPerSecond} a second since the source has started`)
  if (limits.length > 0) {
    const rows = limits.map((each) => [each.name, shownAmount(each, each.needed), shownAmount(each, each.limit)])
    await printTable(['NAME', 'NEEDED', 'LIMIT'], rows)
    await printLine(
      `each node should have a heap of at least ${heapMiB} MiB (NODE_OPTIONS=--max-old-space-size=${heapMiB})`,
    )
  }
  for (const warning of warnings) await printLine(`warning: ${warning}`)
}
