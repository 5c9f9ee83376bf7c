/** The metrics of BullMQ's queues. The reasons of failed jobs are not labels, since they are users' text without a limit. */
import type { Registry } from 'prom-client'
import { backlogOf, bullmqStates } from '../../../wire/frameworks/bullmq.ts'
import type { BullmqQueue } from '../../../wire/model/management/bullmq.ts'
import { systemClock } from '../../base/clock.ts'
import { nextTurn } from '../../base/time-slice.ts'
import { addGauges, OTHERS, type Sample } from './series.ts'

export async function addBullmq(registry: Registry, queues: readonly BullmqQueue[], seriesMax: number): Promise<void> {
  const sizeOf = (row: BullmqQueue) => backlogOf(row) + row.counts.active + row.recentlyFailed
  const largest = queues.toSorted((a, b) => sizeOf(b) - sizeOf(a) || (a.queue < b.queue ? -1 : 1))
  const [shown, others] = [largest.slice(0, seriesMax), largest.slice(seriesMax)]
  const jobs = bullmqStates.flatMap((state): Sample[] => {
    const own = shown.map(({ queue, counts }): Sample => [{ queue, state }, counts[state]])
    const rest = others.reduce((sum, { counts }) => sum + counts[state], 0)
    return others.length > 0 ? [...own, [{ ...OTHERS, state }, rest]] : own
  })
  addGauges(registry, 'meshmq_bullmq_jobs', 'Jobs in the queues of BullMQ, by state', jobs)
  await nextTurn(systemClock)
  const add = (name: string, help: string, value: (row: BullmqQueue) => number) => {
    const samples = shown.map((row): Sample => [{ queue: row.queue }, value(row)])
    addGauges(registry, `meshmq_bullmq_${name}`, help, samples)
  }
  add('paused', '1 while the queue is paused', (row) => Number(row.paused))
  add('recently_failed_jobs', 'Failed jobs that have failed in the last hour', (row) => row.recentlyFailed)
  add('stalled_seconds', 'How long jobs have waited while none began or ended', (row) => (row.stalledMs ?? 0) / 1_000)
}
