/**
 * Derives the owners of exclusive queues over time from their events: `owned` after the declaration was confirmed,
 * `proving` before a command that only the owner may give, `proved` after that command was confirmed. Between `owned`
 * and `proving` the queue certainly belonged to that owner.
 *
 * `shared`: the queue certainly had two owners at once. `vanished`: an owner lost the queue while its session was
 * alive.
 */
import type { Event } from '../history.ts'
import type { Anomaly } from '../workload.ts'
import { fields, timeOf } from './operations.ts'

interface Ownership {
  readonly queue: string
  readonly owner: string
  readonly owned: Event
  proving: Event | undefined
}

export function checkOwners(history: readonly Event[]): Anomaly[] {
  const anomalies: Anomaly[] = []
  const current = new Map<string, Ownership>()
  const proved: Ownership[] = []
  for (const event of history) {
    const { process, f, value } = event
    if (typeof process !== 'string') continue
    const queue = String(fields(value).queue)
    const ownership = current.get(process)
    if (f === 'owned') current.set(process, { queue, owner: process, owned: event, proving: undefined })
    else if (ownership === undefined) continue
    else if (f === 'proving') ownership.proving = event
    else if (f === 'proved') proved.push(ownership)
    else if (f === 'vanished') {
      const what = `${queue} left ${process} (${String(fields(value).error)}), whose session was not lost`
      anomalies.push({ type: 'vanished', message: what, events: [ownership.owned.index, event.index] })
    }
  }
  return [...anomalies, ...overlaps(proved)]
}

function overlaps(ownerships: readonly Ownership[]): Anomaly[] {
  const anomalies: Anomaly[] = []
  const latest = new Map<string, Ownership>()
  for (const ownership of [...ownerships].sort((a, b) => timeOf(a.owned) - timeOf(b.owned))) {
    const { queue, owner, owned } = ownership
    const before = latest.get(queue)
    if (before !== undefined && timeOf(owned) < timeOf(before.proving!)) {
      const what = `${queue} was exclusive to ${before.owner} and to ${owner} at once`
      const events = [before.owned, owned, before.proving!, ownership.proving!].map(({ index }) => index)
      anomalies.push({ type: 'shared', message: what, events })
    }
    if (before === undefined || timeOf(ownership.proving!) > timeOf(before.proving!)) latest.set(queue, ownership)
  }
  return anomalies
}
