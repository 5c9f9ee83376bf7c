/**
 * `prefetch`: a consumer holds more messages than its prefetch. A consumer holds a message from the delivery until it
 * begins to settle the message or loses it. A message held for a long time does not count: its lease may have expired
 * without the consumer's knowledge.
 */
import type { Event } from '../history.ts'
import type { Anomaly } from '../workload.ts'
import { fields } from './operations.ts'

/**
 * In nanoseconds. Half of the SDK's default visibility timeout (30 s), after which a message whose lease was not
 * renewed goes to another consumer.
 */
const HOLD_NS_MAX = 15e9

interface Consumer {
  readonly prefetch: number
  readonly inFlight: Map<string, Event>
}

export function checkPrefetch(history: readonly Event[]): Anomaly[] {
  const anomalies: Anomaly[] = []
  const consumers = new Map<string, Consumer>()
  for (const event of history) {
    const { process, f, value } = event
    if (typeof process !== 'string') continue
    const { prefetch, message, attempt } = fields(value)
    if (f === 'subscribe') consumers.set(process, { prefetch: Number(prefetch), inFlight: new Map() })
    const consumer = consumers.get(process)
    if (consumer === undefined) continue
    const key = `${message} ${attempt}`
    if (f === 'settle' || f === 'lost') consumer.inFlight.delete(key)
    if (f !== 'deliver') continue
    consumer.inFlight.set(key, event)
    const held = [...consumer.inFlight.values()].filter(({ time }) => event.time - time < HOLD_NS_MAX)
    if (held.length <= consumer.prefetch) continue
    const what = `${process} holds ${held.length} messages, but its prefetch is ${consumer.prefetch}`
    anomalies.push({ type: 'prefetch', message: what, events: held.map(({ index }) => index) })
  }
  return anomalies
}
