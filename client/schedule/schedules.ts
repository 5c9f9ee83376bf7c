/** Sends the commands and queries of schedules. Only nodes evaluate cron expressions. */
import type { QueryRequest } from '../../wire/frames/queries.ts'
import { rejectProblem } from '../../wire/model/name-checks.ts'
import { scheduleIdProblem } from '../../wire/model/schedule.ts'
import { defined } from '../base/options.ts'
import { awaitValidation } from '../message/schema.ts'
import type { PubAck, Result } from '../publish/pending-items.ts'
import type { Session } from '../session.ts'
import { checkCron } from './check-cron.ts'
import { readSchedule, type Schedule, type ScheduleMessage, type ScheduleRule, scheduleOf } from './schedule.ts'

type Signal = AbortSignal | undefined

export class Schedules {
  readonly #session: Session
  readonly #timeoutMs: number

  constructor(session: Session, timeoutMs: number) {
    this.#session = session
    this.#timeoutMs = timeoutMs
  }

  async set(id: string, rule: ScheduleRule, message: ScheduleMessage, signal: Signal): Promise<void> {
    const { clock, publisher } = this.#session
    const { definition, validation } = readSchedule(id, rule, message)
    const deadlineMs = clock.now() + this.#timeoutMs
    if (validation !== undefined) await awaitValidation(validation, clock, this.#timeoutMs, signal)
    await checkCron(this.#session, definition, signal)
    await publisher.command({ type: 'setSchedule', ...definition }, deadlineMs - clock.now(), undefined, signal)
  }

  async remove(id: string, signal: Signal): Promise<boolean> {
    return (await this.#command('removeSchedule', id, signal)).count === 1
  }

  async run(id: string, signal: Signal): Promise<PubAck> {
    const { session, sequence } = await this.#command('runSchedule', id, signal)
    return { id: `${this.#session.settles.idPrefix}${session}-${sequence}` }
  }

  async setPaused(id: string, isPaused: boolean, signal: Signal): Promise<void> {
    await this.#command(isPaused ? 'pauseSchedule' : 'resumeSchedule', id, signal)
  }

  async get(id: string, signal: Signal): Promise<Schedule | undefined> {
    checkId(id)
    return (await this.#list({ name: id }, signal))[0]
  }

  list(signal: Signal): Promise<Schedule[]> {
    return this.#list({}, signal)
  }

  async #list(fields: QueryRequest<'schedules'>, signal: Signal): Promise<Schedule[]> {
    const { queries, settles } = this.#session
    const all: Schedule[] = []
    let after: string | undefined
    do {
      const query = { ...fields, ...defined({ after }), consistent: true }
      const page = await queries.ask('schedules', query, { signal })
      for (const info of page.schedules) all.push(scheduleOf(info, settles.idPrefix))
      after = page.next
    } while (after !== undefined)
    return all
  }

  async #command(
    type: `${'remove' | 'run' | 'pause' | 'resume'}Schedule`,
    id: string,
    signal: Signal,
  ): Promise<Result> {
    checkId(id)
    return await this.#session.publisher.command({ type, schedule: id }, this.#timeoutMs, undefined, signal)
  }
}

function checkId(id: string): void {
  rejectProblem(scheduleIdProblem(id))
}
