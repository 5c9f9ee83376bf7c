/** Reads a stream from its first message: once at full speed, or at a given rate until it is stopped. */
import { openClient } from '../clients/open.ts'
import { sleep } from '../stats/figures.ts'
import { PublishSchedule } from './publish-schedule.ts'
import { bodyId, cpuSince, type RoleControl } from './role.ts'

export interface ReplayerParams {
  readonly server: string
  readonly topic: string
  readonly stream: string
  /** The messages that the stream has. */
  readonly messages: number
  readonly prefetch: number
  /** With it, the stream is read again and again. */
  readonly perSecond?: number
  /** Before the measurement, the stream is read once, but for at most this long. */
  readonly warmUpSeconds?: number
}

export interface ReplayerResult {
  /** Messages per second. */
  readonly rate: number
  /** Whether each complete pass had every message once. */
  readonly isComplete: boolean
  readonly cpuSeconds: number
}

/** A limited reader looks at the clock after so many messages. */
const PACE_MESSAGES = 500

export async function replayer(params: ReplayerParams, control: RoleControl): Promise<ReplayerResult> {
  const { server, messages, perSecond, warmUpSeconds = 0 } = params
  const client = await openClient(server)
  if (warmUpSeconds > 0) {
    const endsAt = performance.now() + warmUpSeconds * 1000
    let left = messages
    await client.replay!(params, () => (--left > 0 && performance.now() < endsAt ? undefined : false))
  }
  control.ready()
  await control.go
  const [cpu, startedAt] = [process.cpuUsage(), performance.now()]
  const schedule = perSecond === undefined ? undefined : new PublishSchedule(perSecond, startedAt)
  let [read, isComplete, isStopped] = [0, true, false]
  void control.stop.then(() => {
    isStopped = true
  })
  do {
    const seen = new Uint8Array(messages)
    let left = messages
    await client.replay!(params, (body) => {
      seen[bodyId(body)] = 1
      read++
      if (--left === 0 || isStopped) return false
      const aheadMs =
        schedule === undefined || read % PACE_MESSAGES !== 0 ? 0 : schedule.dueAt(read) - performance.now()
      return aheadMs > 0 ? sleep(aheadMs) : undefined
    })
    isComplete &&= isStopped || !seen.includes(0)
  } while (schedule !== undefined && !isStopped)
  const result = { rate: (1000 * read) / (performance.now() - startedAt), isComplete, cpuSeconds: cpuSince(cpu) }
  await client.close()
  return result
}
