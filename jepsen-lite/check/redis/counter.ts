/** The rules for a counter that only INCR changes. `incr` and `get` are completed with its value as `count`. */
import type { Anomaly } from '../../workload.ts'
import { eventsOf, fields, type OperationRecord } from '../operations.ts'

/**
 * `duplicated`: two increments got the same reply. `stale`: an operation has missed a value that was seen before it
 * began. `unexpected`: a value exceeds the number of the increments that had begun and were not refused.
 */
export function counterAnomalies(operations: readonly OperationRecord[]): Anomaly[] {
  const steps = operations
    .filter(({ f, type }) => (f === 'incr' && type !== 'fail') || (f === 'get' && type === 'ok'))
    .flatMap((each) => [each.from, ...(each.type === 'ok' ? [each.to] : [])].map((index) => ({ index, each })))
    .sort((a, b) => a.index - b.index)
  const anomalies: Anomaly[] = []
  const report = (type: string, message: string, ...shown: OperationRecord[]) =>
    anomalies.push({ type, message, events: shown.flatMap(eventsOf) })
  const replies = new Map<number, OperationRecord>()
  let highest: OperationRecord | undefined
  let begun = 0
  for (const { index, each } of steps) {
    const { f, type, from } = each
    const increment = Number(f === 'incr')
    if (index === from) {
      begun += increment
      if (type === 'ok' && highest !== undefined && countIn(each) < countIn(highest) + increment) {
        report('stale', `${f} got ${countIn(each)} after ${highest.f} had got ${countIn(highest)}`, highest, each)
      }
      continue
    }
    const count = countIn(each)
    if (!(count >= increment && count <= begun)) report('unexpected', `${f} got ${count} of ${begun} increments`, each)
    if (highest === undefined || count > countIn(highest)) highest = each
    if (f !== 'incr') continue
    if (replies.has(count)) report('duplicated', `two increments got ${count}`, replies.get(count)!, each)
    replies.set(count, each)
  }
  return anomalies
}

export function countIn({ end }: OperationRecord): number {
  return Number(fields(end!.value).count)
}
