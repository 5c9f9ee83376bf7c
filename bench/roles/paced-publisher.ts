/** Publishes at a given rate until it is stopped, whether or not the earlier messages are confirmed. */
import { setImmediate } from 'node:timers'
import { loadSdk } from '../clients/meshmq.ts'
import { type Range, Tally } from '../stats/tally.ts'
import { IntervalLatencies, type LatencyFigures } from './interval.ts'
import { PublishSchedule } from './publish-schedule.ts'
import { bodyMaker, cpuSince, type RoleControl } from './role.ts'

export interface PacedPublisherParams {
  /** The server to connect to first, then the others. */
  readonly servers: readonly string[]
  readonly topic: string
  /** At least PACED_BYTES_MIN. */
  readonly size: number
  readonly perSecond: number
}

export interface PacedPublisherResult {
  /** The numbers of the confirmed messages. */
  readonly confirmed: readonly Range[]
  readonly errors: number
  readonly lastError: string
  readonly cpuSeconds: number
  /** The figures from the first sample to the end. */
  readonly whole: LatencyFigures
}

/** The body begins with the number of the message, and has the time at which it was due from this byte on. */
const DUE_OFFSET = 8
export const PACED_BYTES_MIN = 16

const TICK_MS = 1
/** After a stall, overdue messages are spread over several event-loop turns, so that confirmations are read between. */
const TICK_MESSAGES_MAX = 1_000
const IN_FLIGHT_MAX = 16_384
const IN_FLIGHT_BYTES_MAX = 32 * 2 ** 20

/** When the message was due, in wall-clock time. */
export function bodyDueMs(body: unknown): number {
  const bytes = body as Uint8Array
  return new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength).getFloat64(DUE_OFFSET, true)
}

export async function pacedPublisher(
  params: PacedPublisherParams,
  control: RoleControl,
): Promise<PacedPublisherResult> {
  const { servers, topic, size, perSecond } = params
  const { connect } = await loadSdk()
  const client = await connect({ servers: [...servers], serverOrder: 'listed' })
  const makeBody = bodyMaker(size)
  const inFlightMax = Math.max(1, Math.min(IN_FLIGHT_MAX, Math.floor(IN_FLIGHT_BYTES_MAX / size)))
  const confirmed = new Tally()
  control.ready()
  await control.go
  const cpu = process.cpuUsage()
  const latencies = new IntervalLatencies()
  control.sampled(() => latencies.take())
  const schedule = new PublishSchedule(perSecond, performance.now())
  let [sent, inFlight, errors, lastError, stopped] = [0, 0, 0, '', false]
  void control.stop.then(() => {
    stopped = true
  })
  await new Promise<void>((finish) => {
    const publishNext = () => {
      const id = sent++
      const dueAt = schedule.dueAt(id)
      const body = makeBody(id)
      body.writeDoubleLE(performance.timeOrigin + dueAt, DUE_OFFSET)
      inFlight += 1
      client.publish(topic, body).then(
        () => {
          inFlight -= 1
          confirmed.add(id)
          latencies.add(performance.now() - dueAt)
        },
        (error: unknown) => {
          inFlight -= 1
          errors += 1
          lastError = String(error)
        },
      )
    }
    const tick = () => {
      if (stopped && inFlight === 0) return finish()
      const due = stopped ? sent : schedule.dueBy(performance.now())
      const until = Math.min(due, sent + TICK_MESSAGES_MAX, sent + inFlightMax - inFlight)
      while (sent < until) publishNext()
      if (sent < due && inFlight < inFlightMax) setImmediate(tick)
      else setTimeout(tick, TICK_MS)
    }
    tick()
  })
  const cpuSeconds = cpuSince(cpu)
  // Include the messages that were still in flight at the last sample. They may have the longest latencies.
  latencies.take()
  await client.close()
  return { confirmed: confirmed.ranges(), errors, lastError, cpuSeconds, whole: latencies.whole() }
}
