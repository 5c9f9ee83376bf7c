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
   * Resolves when no handler is running and `flush` finds no pending work. A handler that calls this waits only for the
   * others. Rejects with Timeout after `timeoutMs` of real time.
   */
  async done(flush: () => Promise<void>, timeoutMs: number): Promise<void> {
    // If a handler calls this method, do not wait for that handler, or it would wait for itself. The body of a `for
    // await` loop gets no such exception. It shares its async context with the code that started the loop, so it is
    // unknown which of the two is calling.
    const waiting = callers().filter(({ isLooped }) => !isLooped)
    for (const task of waiting) task.tasks.startWaiting(task)
    let timer: NodeJS.Timeout | undefined
    const late = new Promise<never>((_, reject) => {
      timer = realTimers.setTimeout(() => reject(this.#timeoutError(timeoutMs)), timeoutMs)
    })
    try {
      do await Promise.race([flush(), late])
      while (await Promise.race([this.#wait(), late]))
    } finally {
      realTimers.clearTimeout(timer)
      for (const task of waiting) task.tasks.stopWaiting(task)
    }
  }

  /** Waits for the running handlers. Returns false if there are none. */
  async #wait(): Promise<boolean> {
    const busy = this.#busy()
    await Promise.all(busy.map(({ tasks }) => tasks.othersDone()))
    return busy.length > 0
  }

  #busy() {
    return this.#clients.flatMap((client) => Client.workOf(client)).filter(({ tasks }) => tasks.hasOthers)
  }

  #timeoutError(timeoutMs: number): MeshError {
    const busy = this.#busy().map(({ title, tasks }) => `${title} (${tasks.open})`)
    const what =
      busy.length === 0 ? 'messages are still being delivered' : `handlers are still running: ${busy.join(', ')}`
    return new MeshError('Timeout', `not settled after ${timeoutMs} ms: ${what}`)
  }
}
