/** Runs work that may outlast a query of a client or a peer. The caller repeats its query until the work is done. */
import type { Clock } from '../../raft/index.ts'
import { MeshError } from '../../wire/errors.ts'
import type { TaskProgress } from '../../wire/model/management/bucket.ts'
import { within } from '../base/clock.ts'

/** How long a query waits for its task to finish. It is shorter than the interval at which a peer repeats a query. */
const ANSWER_MS = 500
const RUNNING_MAX = 16
/** The most tasks whose results are kept, so that a caller can repeat its query after a lost response. */
const KEPT_MAX = 64

export class Tasks {
  readonly #clock: Clock
  readonly #running = new Map<string, Promise<TaskProgress>>()
  readonly #finished = new Map<string, Promise<TaskProgress>>()

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /**
   * Starts `work` as the task `id`, unless that task already exists. Waits briefly, and returns the task's result or
   * that it is still running. Rejects if the work fails.
   */
  async poll(id: string, work: () => Promise<unknown>): Promise<TaskProgress> {
    const task = this.#running.get(id) ?? this.#finished.get(id) ?? this.#begin(id, work)
    return (await within(this.#clock, ANSWER_MS, task)) ?? { isDone: false }
  }

  #begin(id: string, work: () => Promise<unknown>): Promise<TaskProgress> {
    if (this.#running.size >= RUNNING_MAX)
      throw new MeshError('Overloaded', `${RUNNING_MAX} checks of the bucket are running already`)
    const task: Promise<TaskProgress> = work()
      .then((result) => ({ isDone: true, result }))
      .finally(() => {
        this.#running.delete(id)
        this.#finished.set(id, task)
        if (this.#finished.size > KEPT_MAX) this.#finished.delete(this.#finished.keys().next().value!)
      })
    this.#running.set(id, task)
    return task
  }
}
