/** Reads and acknowledges the messages of a long queue at a given rate until it is stopped. */
import { loadSdk } from '../clients/meshmq.ts'
import { sleep } from '../stats/figures.ts'
import { PublishSchedule } from './publish-schedule.ts'
import type { RoleControl } from './role.ts'

export interface BacklogReaderParams {
  readonly server: string
  readonly queue: string
  readonly perSecond: number
}

export interface BacklogReaderResult {
  /** Messages per second. */
  readonly rate: number
}

const TICK_MS = 10
const READ_MAX = 1_000

export async function backlogReader(params: BacklogReaderParams, control: RoleControl): Promise<BacklogReaderResult> {
  const { connect } = await loadSdk()
  const client = await connect(params.server)
  const queue = client.queue(params.queue)
  control.ready()
  await control.go
  const startedAt = performance.now()
  const schedule = new PublishSchedule(params.perSecond, startedAt)
  let [messages, stopped] = [0, false]
  void control.stop.then(() => {
    stopped = true
  })
  while (!stopped) {
    const due = schedule.dueBy(performance.now()) - messages
    const read = due > 0 ? await queue.receive({ max: Math.min(READ_MAX, due) }) : []
    await Promise.all(read.map((message) => message.ack()))
    messages += read.length
    // A reader that is behind schedule continues at once, unless the queue is empty.
    if (due <= READ_MAX || read.length === 0) await sleep(TICK_MS)
  }
  const seconds = (performance.now() - startedAt) / 1000
  await client.close()
  return { rate: messages / seconds }
}
