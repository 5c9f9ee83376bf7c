/** The role with the sender and all receivers of the workload `listeners`. Each of its slices runs the next step. */
import { inGroups } from '../in-groups.ts'
import type { RoleControl } from '../roles/role.ts'
import { Latencies, type LatencySummary, sleep } from '../stats/figures.ts'
import { type Path, productAt } from './clients.ts'

export interface Step {
  readonly size: number
  /** The messages that each receiver gets in a second. Undefined: as many as it can. */
  readonly perSecond?: number
  readonly seconds: number
}

export interface ListenersParams {
  /** The sender uses the first node, and the receivers are spread over all. */
  readonly urls: readonly string[]
  readonly name: string
  readonly path: Path
  readonly receivers: number
  /** Each receiver has a topic of its own. Otherwise all share one. */
  readonly hasOwnTopics?: boolean
  readonly steps: readonly Step[]
}

export interface StepFigures {
  readonly deliveries: number
  readonly seconds: number
  readonly latency: LatencySummary
}

/** At full rate, two bursts are in flight, each within both of these limits. */
const BURST_MESSAGES_MAX = 500
const BURST_DELIVERIES_MAX = 50_000
/** A body begins with the time at which it was due, in microseconds. */
const TIME_DIGITS = 12
const ZERO = '0'.charCodeAt(0)

export async function listeners(params: ListenersParams, control: RoleControl): Promise<null> {
  const { urls, name, path, receivers, hasOwnTopics, steps } = params
  const product = productAt(urls[0]!, path, name, urls.length)
  const topics = Array.from({ length: hasOwnTopics ? receivers : 1 }, (_, i) => `${name}.${i}`)
  const fanOut = receivers / topics.length
  const sender = await product.sender(urls[0]!)
  let [sent, delivered, awaited] = [0, 0, 0]
  let onArrival = () => {}
  let latencies: Latencies | undefined
  await inGroups(receivers, (i) =>
    product.receiver(urls[i % urls.length]!, topics[i % topics.length]!, i, (body) => {
      latencies?.add(performance.now() - dueMsOf(body))
      if (++delivered === awaited) onArrival()
    }),
  )
  const send = (size: number, dueMs: number) => sender.send(topics[sent++ % topics.length]!, bodyOf(size, dueMs))
  const arrival = (messages: number) =>
    new Promise<void>((resolve) => {
      ;[awaited, onArrival] = [messages * fanOut, resolve]
      if (delivered >= awaited) resolve()
    })

  async function run({ size, perSecond, seconds }: Step): Promise<StepFigures> {
    const [startMs, before] = [performance.now(), delivered]
    const endMs = startMs + 1_000 * seconds
    latencies = perSecond === undefined ? undefined : new Latencies()
    if (perSecond === undefined) {
      const burst = Math.min(BURST_MESSAGES_MAX, Math.ceil(BURST_DELIVERIES_MAX / fanOut))
      while (performance.now() < endMs) {
        for (let i = 0; i < burst; i++) send(size, 0)
        await arrival(sent - burst)
      }
    } else {
      for (let dueMs = startMs; dueMs < endMs; dueMs += 1_000 / perSecond / topics.length) {
        if (dueMs > performance.now()) await sleep(dueMs - performance.now())
        send(size, Math.min(dueMs, performance.now()))
      }
    }
    await arrival(sent)
    const latency = (latencies ?? new Latencies()).summary()
    return { deliveries: delivered - before, seconds: (performance.now() - startMs) / 1_000, latency }
  }

  const left = [...steps]
  control.onSlice(() => run(left.shift()!))
  control.ready()
  await control.stop
  await sender.remove()
  return null
}

function bodyOf(size: number, dueMs: number): Buffer {
  return Buffer.from(`${Math.round(1_000 * dueMs)}`.padStart(TIME_DIGITS, '0').padEnd(size, 'x'))
}

function dueMsOf(body: Uint8Array): number {
  return body.subarray(0, TIME_DIGITS).reduce((us, digit) => 10 * us + digit - ZERO, 0) / 1_000
}
