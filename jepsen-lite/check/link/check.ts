/** Checks that each partition of a link's destination equals that of its source, which has every confirmed append. */
import type { Event } from '../../history.ts'
import type { Anomaly, CheckResult } from '../../workload.ts'

/** The result of the drain: the ids in each partition of both streams, and the problem of a stopped link. */
export type LinkDrain = {
  readonly source: readonly (readonly number[])[]
  readonly copy: readonly (readonly number[])[]
  readonly problem: string | null
}

export function checkLink(history: readonly Event[]): CheckResult {
  const succeeded = (name: string) => history.filter(({ type, f }) => type === 'ok' && f === name)
  const drain = succeeded('drain').at(-1)
  if (drain === undefined) return { valid: 'unknown', anomalies: [], counts: {}, reason: 'the streams were not read' }
  const { source, copy, problem } = drain.value as LinkDrain
  const anomalies: Anomaly[] = []
  const report = (type: string, what: string, ids: readonly number[]) => {
    if (ids.length > 0)
      anomalies.push({ type, message: `${ids.length} messages ${what}, first ${ids[0]}`, events: [drain.index] })
  }
  if (problem !== null)
    anomalies.push({ type: 'interrupted', message: `the link has stopped: ${problem}`, events: [drain.index] })
  for (const { value, index } of succeeded('failed'))
    anomalies.push({ type: 'interrupted', message: `a runner has failed: ${value}`, events: [index] })
  const confirmed = succeeded('append').map(({ value }) => (value as { readonly id: number }).id)
  const [stored, copied] = [new Set(source.flat()), new Set<number>()]
  const repeated: number[] = []
  for (const id of copy.flat()) {
    if (copied.has(id)) repeated.push(id)
    copied.add(id)
  }
  report('duplicated', 'were copied again', repeated)
  report(
    'lost',
    'were not copied',
    [...new Set([...confirmed, ...stored])].filter((id) => !copied.has(id)),
  )
  report(
    'unexpected',
    'are only in the copy',
    [...copied].filter((id) => !stored.has(id)),
  )
  if (anomalies.length === 0) {
    const moved = source.flatMap((ids, partition) => ids.filter((id, offset) => copy[partition]?.[offset] !== id))
    report('reordered', 'have another partition or offset in the copy', moved)
  }
  return { valid: anomalies.length === 0, anomalies, counts: { confirmed: confirmed.length, copied: copied.size } }
}
