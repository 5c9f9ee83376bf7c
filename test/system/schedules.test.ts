/** A schedule and commands on its messages beside the usual workload, under the faults of a few seeds. */
import { expect, it } from 'vitest'
import type { Client } from '../../client/index.ts'
import { describeFailure } from '../simulation/report.ts'
import { runs, SEED_OFFSET } from '../support/property.ts'
import { Actor, TICKS } from './actors.ts'
import { runSeed } from './run.ts'

const EVERY_MS = 250

interface Ticks {
  /** The due time and the run number of each message in the queue, in its order. */
  listed?: { readonly dueMs: number; readonly run: number }[]
  /** The runs that were overdue at the last one. They stay unpublished if the clock jumps back. */
  backlog?: number
  /** The runs whose removal was tried, and those for which it was confirmed. */
  readonly tried: Set<number>
  readonly removed: Set<number>
}

const runOf = (id: string) => Number(id.split('-').at(-1))

/** Sets the schedule and removes some of its messages while the cluster is busy. Then it lists the others. */
function ticker(ticks: Ticks) {
  return class extends Actor {
    protected work(client: Client): void {
      const again = () => this.after(300, () => this.work(client))
      if (this.shared.isBusy) this.follow(this.#disturb(client), again, again)
      else this.follow(this.watch('list ticks', 120_000, this.#list(client)), () => {}, again)
    }

    async #disturb(client: Client): Promise<void> {
      const queue = client.queue(TICKS)
      await queue.declare()
      await client.schedule('tick', { everyMs: EVERY_MS }, { queue: TICKS, body: 0, missed: 'all' })
      const { messages } = await queue.list()
      if (messages.length === 0 || this.random.chance(0.7)) return
      const { id } = this.random.pick(messages)
      ticks.tried.add(runOf(id))
      if (await queue.remove(id)) ticks.removed.add(runOf(id))
    }

    async #list(client: Client): Promise<void> {
      const queue = client.queue(TICKS)
      await queue.declare()
      const last = (await client.schedules()).find(({ id }) => id === 'tick')?.lastRun
      if (last !== undefined) ticks.backlog = (Number(last.at) - Number(last.scheduledFor)) / EVERY_MS
      await client.unschedule('tick')
      const listed: NonNullable<Ticks['listed']> = []
      let after: string | undefined
      do {
        const page = await queue.list({ after })
        listed.push(...page.messages.map(({ id, scheduledFor }) => ({ dueMs: Number(scheduledFor), run: runOf(id) })))
        after = page.next
      } while (after !== undefined)
      ticks.listed = listed
    }
  }
}

it('A schedule runs once for each due time, and only removed messages are missing', async () => {
  const totals = { listed: 0, removed: 0, elections: 0 }
  for (let run = 1; run <= runs(30) || Object.values(totals).some((total) => total < 5); run++) {
    expect(run).toBeLessThan(100)
    const seed = SEED_OFFSET + run
    const ticks: Ticks = { tried: new Set(), removed: new Set() }
    const result = await runSeed(seed, {}, ticker(ticks))
    expect(describeFailure(result, 'system')).toBe(`seed ${seed} passes`)
    const { listed = [], backlog = 0, tried, removed } = ticks
    const all = Array.from({ length: listed.at(-1)?.run ?? 0 }, (_, i) => i + 1)
    const isThere = (run: number) => listed.some((each) => each.run === run)
    const expected = all.filter((run) => !tried.has(run) || (!removed.has(run) && isThere(run)))
    expect(listed.map(({ run }) => run)).toEqual(expected)
    for (const [i, { dueMs, run }] of listed.entries()) {
      const before = listed[i - 1] ?? { dueMs: dueMs - EVERY_MS, run: run - 1 }
      const skipped = (dueMs - before.dueMs) / EVERY_MS - (run - before.run)
      // Only a clock that jumps ahead by more than the 1,000 runs of a backlog leaves due times out.
      expect(skipped === 0 || (skipped > 0 && listed.length + backlog > 900)).toBe(true)
    }
    totals.listed += listed.length
    totals.removed += removed.size
    totals.elections += listed.length > 0 ? result.counts.elections : 0
  }
})
