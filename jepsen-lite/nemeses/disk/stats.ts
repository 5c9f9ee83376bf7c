/** Adds up counters by name and leaves out those that are 0. */
import type { Totals } from '../../nemesis.ts'

export function sumOf(all: readonly (Totals | undefined)[]): Totals {
  const sum: Record<string, number> = {}
  for (const totals of all) {
    for (const [name, counter] of Object.entries(totals ?? {})) {
      if (counter !== 0) sum[name] = (sum[name] ?? 0) + counter
    }
  }
  return sum
}

/** Formats counters as text, such as `12 rolledBackBytes, 1 rolledBackFiles`. */
export function textOf(totals: Totals): string {
  const texts = Object.entries(totals).map(([name, counter]) => `${counter} ${name}`)
  return texts.join(', ') || 'nothing'
}
