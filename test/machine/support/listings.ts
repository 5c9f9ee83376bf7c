/** Reads single messages from a machine, and compares them with those of the model. */
import { isDeepStrictEqual } from 'node:util'
import type { DeadLetterFilter, ListCursor, Machine, QueuedCopy } from '../../../node/machine/index.ts'
import type { MessageHandle, MessageState } from '../../../wire/model/queued-message.ts'
import { expectEqual } from '../../support/equal.ts'
import { priorityOf } from '../model/round-robin.ts'
import type { ModelMessage, ModelQueue, ModelState } from '../model/state.ts'

/** Runs a query without pauses between its time slices. */
export function finish<T>(work: Generator<undefined, T>): T {
  for (;;) {
    const step = work.next()
    if (step.done) return step.value
  }
}

/** Returns all pages of a listing as one list. */
export function listAll(
  machine: Machine,
  queue: string,
  state: MessageState,
  pageSize = 100,
  filter?: DeadLetterFilter,
): QueuedCopy[] {
  const all: QueuedCopy[] = []
  for (let after: ListCursor | undefined; ;) {
    const page = finish(machine.queues.list(queue, state, after, pageSize, filter)!)
    all.push(...page.map(({ copy }) => copy))
    if (page.length < pageSize) return all
    after = page.at(-1)!.cursor
  }
}

/** The handle of a message that the machine has. Undefined if the queue has two copies that look alike. */
export function handleIn(
  machine: Machine,
  { queue, index, position, deaths }: ModelMessage,
): MessageHandle | undefined {
  const copies = finish(machine.queues.locate(queue.name, new Map([[index, [position]]]))!)
  const alike = copies.filter((copy) => isDeepStrictEqual(copy.deaths, deaths))
  expectEqual(alike.length > 0, true)
  return alike.length === 1 ? alike[0]!.handle : undefined
}

const listedStates = {
  ready: 'ready',
  delayed: 'delayed',
  pending: 'delayed',
  scheduled: 'delayed',
  open: 'in-flight',
} as const

/** Expects that the pages of each state have the messages of the model, in their order. */
export function compareListings(machine: Machine, model: ModelState, queue: ModelQueue): void {
  const rankOf = (message: ModelMessage) => {
    const { state } = message
    if (state.is === 'ready' || state.is === 'open') return state.is === 'ready' ? -priorityOf(message) : 0
    return state.is === 'scheduled' ? state.atMs : Math.round(state.untilMs - model.timeMs + model.clockMs)
  }
  for (const which of ['ready', 'delayed', 'in-flight'] as const) {
    const own = model.messages.filter((each) => each.queue === queue && listedStates[each.state.is] === which)
    const expected = own.sort((a, b) => rankOf(a) - rankOf(b))
    const listed = listAll(machine, queue.name, which, 2)
    const rows = listed.map(({ handle, attempt, failures, lastError, isDead, deaths }) => {
      return JSON.stringify([deaths.length, handle.index, handle.position, attempt, failures, lastError, isDead])
    })
    const expectedRows = expected.map(({ index, position, attempts, failures, lastError, isDead, deaths }) => {
      return JSON.stringify([deaths.length, index, position, attempts + 1, failures, lastError, isDead])
    })
    expectEqual(rows.toSorted(), expectedRows.toSorted())
    // The machine chooses the order of messages that are dead-lettered together.
    const neverDead = (all: readonly string[]) => all.filter((row) => row.startsWith('[0,'))
    if (which === 'ready') expectEqual(neverDead(rows), neverDead(expectedRows))
    const times = listed.map(({ untilMs, sinceMs = 0 }) => (which === 'delayed' ? untilMs! : sinceMs))
    expectEqual(times, which === 'delayed' ? expected.map(rankOf) : times.toSorted((a, b) => a - b))
  }
}
