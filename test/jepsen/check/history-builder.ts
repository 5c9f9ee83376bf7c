/** Builds histories. By default, events are one millisecond apart. */
import type { Event, EventType, Json } from '../../../jepsen-lite/history.ts'
import type { CheckResult } from '../../../jepsen-lite/workload.ts'

export interface TestDelivery {
  readonly consumer: string
  readonly queue: string
  readonly id: Json
  readonly message?: string
  readonly attempt?: number
  readonly topic?: string
}

export class HistoryBuilder {
  readonly history: Event[] = []
  #time = 0

  wait(ms: number): this {
    this.#time += ms * 1e6
    return this
  }

  invoke(process: number, f: string, value: Json = null): this {
    return this.#add(process, 'invoke', f, value)
  }

  /** Completes the open operation of the process, with the invocation's value unless another one is given. */
  ok(process: number, value?: Json): this {
    return this.#complete(process, 'ok', value)
  }

  fail(process: number, value?: Json): this {
    return this.#complete(process, 'fail', value)
  }

  info(process: number, value?: Json): this {
    return this.#complete(process, 'info', value)
  }

  emit(name: string, f: string, value: Json = {}): this {
    return this.#add(name, 'ok', f, value)
  }

  deliver(delivery: TestDelivery): this {
    const { consumer, queue, id, attempt = 1, topic = queue } = delivery
    return this.emit(consumer, 'deliver', { queue, message: named(delivery), attempt, id, topic })
  }

  /** Begins to settle. */
  settle(delivery: TestDelivery, as = 'ack'): this {
    const { consumer, queue, attempt = 1 } = delivery
    return this.emit(consumer, 'settle', { queue, message: named(delivery), attempt, as })
  }

  settled(delivery: TestDelivery): this {
    const { consumer, queue, attempt = 1 } = delivery
    return this.emit(consumer, 'settled', { queue, message: named(delivery), attempt })
  }

  lost(delivery: TestDelivery): this {
    const { consumer, queue, attempt = 1 } = delivery
    return this.emit(consumer, 'lost', { queue, message: named(delivery), attempt })
  }

  /** A delivery with a confirmed settle. */
  take(delivery: TestDelivery, as = 'ack'): this {
    return this.deliver(delivery).settle(delivery, as).settled(delivery)
  }

  /** Moves the time of the last event back: it was reported this long before it was recorded. */
  recordedLate(ms: number): this {
    const last = this.history.pop()!
    this.history.push({ ...last, at: last.time - ms * 1e6 })
    return this
  }

  /** An operation from its invocation to its success, with nothing in between. */
  did(process: number, f: string, value: Json, result?: Json): this {
    return this.invoke(process, f, value).ok(process, result)
  }

  /** The only slot has emptied its queues. */
  drained(process = 0): this {
    return this.did(process, 'drain', null)
  }

  #complete(process: number, type: EventType, value: Json | undefined): this {
    const open = this.history.findLast((event) => event.process === process)
    if (open?.type !== 'invoke') throw new Error(`process ${process} has nothing open`)
    return this.#add(process, type, open.f, value === undefined ? open.value : value)
  }

  #add(process: number | string, type: EventType, f: string, value: Json): this {
    this.#time += 1e6
    this.history.push({ index: this.history.length, time: this.#time, process, type, f, value })
    return this
  }
}

function named({ id, message }: TestDelivery): string {
  return message ?? `m${JSON.stringify(id)}`
}

/** The verdict, and the sorted kinds of anomalies, each once. */
export function found({ valid, anomalies }: CheckResult): { valid: CheckResult['valid']; types: string[] } {
  return { valid, types: [...new Set(anomalies.map(({ type }) => type))].sort() }
}

export const good = { valid: true, types: [] }

/** The result of a checker that found exactly these kinds of anomalies. */
export function bad(...types: string[]): { valid: false; types: string[] } {
  return { valid: false, types: [...types].sort() }
}
