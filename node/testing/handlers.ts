/** Waits for the handlers of a test's clients. They may take real time, for example for a database. */
import { clearTimeout, setTimeout } from 'node:timers'
import { callers } from '../../client/base/handler-context.ts'
import { Client } from '../../client/client.ts'
import { MeshError } from '../../wire/errors.ts'

const realTimers = { clearTimeout, setTimeout }

export class Handlers {
  readonly #clients: readonly Client[]

  constructor(clients: readonly Client[]) {
    this.#clients = clients
  }

  /**
   * Resolves when no handler is at work and `rest` finds nothing more to do. A handler that calls this waits only for the
   * others. Rejects with Timeout after `timeoutMs` of real time.
   */
  async done(rest: () => Promise<void>, timeoutMs: number): Promise<void> {
    // The code that has started a loop looks like the loop's own, so a loop is always waited for.
    const waiting = callers().filter(({ isLooped }) => !isLooped)
    for (const task of waiting) task.tasks.startWaiting(task)
    let timer: NodeJS.Timeout | undefined
    const late = new Promise<never>((_, reject) => {
      timer = realTimers.setTimeout(() => reject(this.#late(timeoutMs)), timeoutMs)
    })
    try {
      do await Promise.race([rest(), late])
      while (await Promise.race([this.#wait(), late]))
    } finally {
      realTimers.clearTimeout(timer)
      for (const task of waiting) task.tasks.stopWaiting(task)
    }
  }

  /** Waits for the handlers that are at work. Returns false if there are none. */
  async #wait(): Promise<boolean> {
    const busy = this.#busy()
    await Promise.all(busy.map(({ tasks }) => tasks.othersDone()))
    return busy.length > 0
  }

  #busy() {
    return this.#clients.flatMap((client) => Client.workOf(client)).filter(({ tasks }) => tasks.hasOthers)
  }

  #late(timeoutMs: number): MeshError {
    const busy = this.#busy().map(({ title, tasks }) => `${title} (${tasks.open})`)
    const what =
      busy.length === 0 ? 'messages are still being passed on' : `handlers are still at work: ${busy.join(', ')}`
    return new MeshError('Timeout', `not settled after ${timeoutMs} ms: ${what}`)
  }
}
