/**
 * Schedules: each due time must yield exactly one message, whichever node leads. Each slot keeps a few schedules with
 * short periods, sets them again and again as the instances of a service do, and replaces the oldest now and then. So
 * some always run, even after a clock has jumped ahead and back. check/schedules.ts checks the history.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import type { Client, MissedPolicy, Schedule } from '../../client/index.ts'
import { fields } from '../check/operations.ts'
import { checkSchedules, type Definition } from '../check/schedules.ts'
import type { Completion, Operation } from '../history.ts'
import { completionOf } from '../workers/completion.ts'
import type { ClientContext, GeneratorContext, OperationGenerator, Workload, WorkloadClient } from '../workload.ts'
import { connectClient } from './clients.ts'
import { DRAIN, Drainer } from './draining.ts'
import { padded } from './padding.ts'
import { RecordingConsumer } from './recording-consumer.ts'

/** The queue, and the topic that it is bound to. */
const QUEUE = 'schedules.runs'
const SCHEDULES_PER_SLOT = 3
const PREFETCH = 50
/** A schedule with this period uses a cron expression. Schedules with other periods use intervals. */
const CRON_PERIOD_MS = 1_000
const PERIODS_MS = [100, 250, 700, CRON_PERIOD_MS]
const POLICIES: readonly MissedPolicy[] = ['all', 'all', 'all', 'last', 'none']
/** How long one drain waits for overdue runs, and the time between its checks. Milliseconds. */
const CATCH_UP_MS = 10_000
const POLL_MS = 100

export const schedules: Workload = {
  name: 'schedules',
  about: 'a schedule publishes one message for each due time, whichever node leads and whatever the clocks say',
  concurrency: 3,
  rate: 15,
  minSuccesses: { schedule: 30, settled: 100 },
  livenessOperation: 'schedule',

  async setup({ client }) {
    // The runs of a schedule share a key. Deliver them concurrently, since a thousand missed runs would take too long
    // to drain one by one.
    await client.queue(QUEUE).declare({ perKey: { concurrency: PREFETCH } })
    await client.queue(QUEUE).bind(QUEUE)
  },

  generator,
  open: async (context) => new SchedulesClient(await connectClient(context), context),
  check: checkSchedules,
}

function generator({ random, concurrency }: GeneratorContext): OperationGenerator {
  const slots = Array.from({ length: concurrency }, (_, slot) => {
    return { rng: random.fork(`slot ${slot}`), made: 0, live: [] as Definition[] }
  })
  return {
    next(slot): Operation {
      const state = slots[slot]!
      const { rng, live } = state
      if (live.length < SCHEDULES_PER_SLOT) {
        const id = slot + concurrency * state.made++
        live.push({ id, periodMs: rng.pick(PERIODS_MS), missed: rng.pick(POLICIES) })
        return { f: 'schedule', value: live.at(-1)! }
      }
      if (rng.chance(0.05)) return { f: 'unschedule', value: { id: live.shift()!.id } }
      const chosen = rng.pick(live)
      return rng.chance(0.6) ? { f: 'schedule', value: chosen } : { f: 'read', value: { id: chosen.id } }
    },
    drain: () => [DRAIN],
  }
}

class SchedulesClient implements WorkloadClient {
  readonly #client: Client
  readonly #context: ClientContext
  readonly #drainer: Drainer

  constructor(client: Client, context: ClientContext) {
    const { emit, process } = context
    this.#client = client
    this.#context = context
    const decide = () => ({ as: 'ack' }) as const
    const name = `${process} ${QUEUE}`
    new RecordingConsumer({ client, emit, name, queue: QUEUE, pattern: QUEUE, prefetch: PREFETCH, decide })
    this.#drainer = new Drainer({ client, emit, context, prefix: QUEUE, hasConsumer: () => true })
  }

  async invoke({ f, value }: Operation): Promise<Completion> {
    const id = String(fields(value).id)
    try {
      if (f === 'drain') return await this.#drain()
      if (f === 'unschedule') {
        await this.#client.unschedule(id)
        return { type: 'ok', value: { id: Number(id), wallMs: Date.now() } }
      }
      if (f === 'schedule') await this.#set(value as Definition)
      else await this.#record(await this.#client.getSchedule(id))
      return { type: 'ok' }
    } catch (error) {
      return completionOf(error)
    }
  }

  #set({ id, periodMs, missed }: Definition): Promise<void> {
    const rule =
      periodMs === CRON_PERIOD_MS ? { cron: '* * * * * *', timeZone: 'Europe/Berlin' } : { everyMs: periodMs }
    const destination = id % 2 === 0 ? { topic: QUEUE } : { queue: QUEUE }
    return this.#client.schedule(String(id), rule, { ...destination, body: padded({ id }), missed })
  }

  /** Records the last run that the cluster reports. All runs up to it must be delivered. */
  async #record(schedule: Schedule | undefined): Promise<void> {
    if (schedule?.lastRun === undefined) return
    const { emit, process } = this.#context
    await emit(`reader ${process}`, 'ran', { id: Number(schedule.id), message: schedule.lastRun.id })
  }

  /** Waits until every schedule has fired again, so that one that is stuck is noticed. Then removes them all. */
  async #drain(): Promise<Completion> {
    const passedMs = Date.now() + Math.max(...PERIODS_MS)
    const lateMs = performance.now() + CATCH_UP_MS
    for (;;) {
      const all = await this.#client.schedules()
      const overdue = all.filter(({ dueAt }) => dueAt === undefined || dueAt.getTime() <= passedMs)
      if (overdue.length === 0) {
        for (const schedule of all) {
          await this.#record(schedule)
          await this.#client.unschedule(schedule.id)
        }
        return await this.#drainer.drain()
      }
      if (performance.now() > lateMs) return { type: 'fail', error: `Overdue: ${overdue.map(({ id }) => id).join()}` }
      await sleep(POLL_MS)
    }
  }

  close(): Promise<void> {
    return this.#client.close()
  }
}
