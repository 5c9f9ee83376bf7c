/**
 * Publishes while the leader is killed, and retries every message until it is confirmed. Reports the confirmed messages
 * and every gap between confirmations.
 */
import { writeFileSync } from 'node:fs'
import { loadSdk } from '../clients/meshmq.ts'
import { sleep, wallMs } from '../stats/figures.ts'
import { bodyMaker, type RoleControl } from './role.ts'

export interface FailoverParams {
  /** The survivor to connect to first, then the other servers. */
  readonly servers: readonly string[]
  readonly topic: string
  readonly size: number
  readonly inFlight: number
  /** The file for the ids of all confirmed messages, as JSON. */
  readonly ackedFile: string
}

export interface FailoverResult {
  readonly acked: number
  readonly retries: number
  readonly lastError: string
  /** Wall-clock times of the confirmations before and after each gap of at least GAP_MS_MIN. */
  readonly gaps: readonly (readonly [fromMs: number, toMs: number])[]
}

const GAP_MS_MIN = 5

const BACKOFF_MS = 50

export async function failoverPublisher(params: FailoverParams, control: RoleControl): Promise<FailoverResult> {
  const { connect } = await loadSdk()
  const client = await connect({ servers: [...params.servers] })
  const body = bodyMaker(params.size)
  const acked: number[] = []
  let [nextId, retries, lastError, stopped] = [0, 0, '', false]
  control.ready()
  await control.go
  const gaps: [number, number][] = []
  let lastAckMs = wallMs()
  void control.stop.then(() => {
    stopped = true
  })
  const publishOne = async (id: number) => {
    for (;;) {
      try {
        return await client.publish(params.topic, body(id))
      } catch (error) {
        retries += 1
        lastError = String(error)
        await sleep(BACKOFF_MS)
      }
    }
  }
  const publishSequentially = async () => {
    while (!stopped) {
      const id = nextId++
      await publishOne(id)
      const now = wallMs()
      if (now - lastAckMs >= GAP_MS_MIN) gaps.push([lastAckMs, now])
      lastAckMs = now
      acked.push(id)
    }
  }
  await Promise.all(Array.from({ length: params.inFlight }, publishSequentially))
  writeFileSync(params.ackedFile, JSON.stringify(acked))
  await client.close()
  return { acked: acked.length, retries, lastError, gaps }
}
