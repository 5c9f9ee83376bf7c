/**
 * The order in the message groups of a FIFO queue. The sequence numbers of the deliveries tell the order in which a group
 * is stored. It must agree with the order of the sends, and no delivery may depart from it.
 */
import type { Json } from '../../history.ts'
import type { Anomaly } from '../../workload.ts'
import { type Delivery, type Placed, reorderings } from '../deliveries.ts'
import { fields, timeOf } from '../operations.ts'

interface Stored {
  /** The delivery with the highest attempt. Only its handle can have deleted the message. */
  readonly last: Delivery
  /** The message was in the queue until this time, at least. */
  readonly keptUntil: number
}

/**
 * Checks the order within each message group of a FIFO queue. `places` has the send order of the confirmed messages, by
 * id.
 */
export function groupAnomalies(deliveries: readonly Delivery[], places: ReadonlyMap<Json, Placed>): Anomaly[] {
  return [...Map.groupBy(deliveries, ({ event }) => fields(event.value).group).values()].flatMap((ofGroup) => {
    const stored = [...Map.groupBy(ofGroup, ({ message }) => message).values()].map(storedOf).sort(bySequence)
    const rows = stored.flatMap(({ last: delivery }) => {
      const placed = places.get(delivery.id)
      return placed === undefined ? [] : [{ delivery, placed }]
    })
    return [...reorderings(rows), ...overtakings(ofGroup, stored)]
  })
}

function storedOf(deliveries: readonly Delivery[]): Stored {
  const last = deliveries.reduce((a, b) => (b.attempt > a.attempt ? b : a))
  const keptUntil = last.settle === undefined ? Number.POSITIVE_INFINITY : timeOf(last.settle.event)
  return { last, keptUntil }
}

function bySequence(a: Stored, b: Stored): number {
  const sequenceOf = ({ last }: Stored) => BigInt(String(fields(last.event.value).sequence))
  return Number(sequenceOf(a) - sequenceOf(b))
}

/**
 * `overtaken`: a message was delivered while an earlier one of its group was still in the queue, and the same receive did
 * not return the earlier one before it.
 */
function overtakings(deliveries: readonly Delivery[], stored: readonly Stored[]): Anomaly[] {
  const positions = new Map(stored.map(({ last }, position) => [last.message, position]))
  // `longest[i]` is the message among the first i + 1 that left the queue last.
  const longest: Stored[] = []
  for (const each of stored) longest.push(each.keptUntil < (longest.at(-1)?.keptUntil ?? 0) ? longest.at(-1)! : each)
  const anomalies: Anomaly[] = []
  for (const received of Map.groupBy(deliveries, ({ consumer }) => consumer).values()) {
    let before: number | undefined
    for (const { message, queue, event } of received) {
      const position = positions.get(message)!
      const passed = before === undefined ? [longest[position - 1]] : stored.slice(before + 1, position)
      const { last } = passed.find((each) => each !== undefined && each.keptUntil > timeOf(event)) ?? {}
      before = Math.max(before ?? 0, position)
      if (last === undefined) continue
      const what = `${message} of ${queue} was delivered while ${last.message}, which precedes it in ${fields(event.value).group}, was not deleted`
      const events = [event.index, last.event.index, ...(last.settle === undefined ? [] : [last.settle.event.index])]
      anomalies.push({ type: 'overtaken', message: what, events: events.sort((a, b) => a - b) })
    }
  }
  return anomalies
}
