/** The entry point for users' own tests: `import { TestMesh } from 'meshmq/testing'`. */

import { positive, refuseUnknown } from '../../client/base/options.ts'
import type { Client, ConnectOptions } from '../../client/index.ts'
import { MeshError } from '../../wire/errors.ts'
import { nextTick } from '../base/clock.ts'
import { Handlers } from './handlers.ts'
import { MemoryNode } from './memory-node.ts'
import { TestClock } from './test-clock.ts'

export interface SettledOptions {
  /** How long handlers may take, in real milliseconds. Default 2 000. */
  readonly timeoutMs?: number
}

const SETTLED_MS = 2_000
/** Nobody tests more than a year. A larger number is a date by mistake. */
const ADVANCE_MS_MAX = 366 * 24 * 3_600_000
/** Jest's option `enableGlobally` does this. */
const FAKE_TICKS =
  "process.nextTick was a fake already when 'meshmq/testing' was imported: leave it real (in Jest: doNotFake: ['nextTick']), or use fake timers after the import"

/**
 * A cluster of one node in memory, for unit tests. Its time stands still until `advance` moves it, for the node and for
 * all of its clients. Nothing else about the node and the clients differs from production.
 */
export class TestMesh implements AsyncDisposable {
  readonly #clock: TestClock
  readonly #node: MemoryNode
  readonly #clients: Client[] = []
  readonly #handlers = new Handlers(this.#clients)
  #isAdvancing = false
  #closing: Promise<void> | undefined

  private constructor(clock: TestClock, node: MemoryNode) {
    this.#clock = clock
    this.#node = node
  }

  /** Takes a few milliseconds. */
  static async start(): Promise<TestMesh> {
    const clock = new TestClock()
    let isTicking = false
    nextTick(() => {
      isTicking = true
    })
    const node = await clock.passUntil(MemoryNode.start(clock))
    if (!isTicking) throw new MeshError('Precondition', FAKE_TICKS)
    clock.startWall()
    return new TestMesh(clock, node)
  }

  /** The time of the mesh. It begins with the time of `start`. */
  get now(): Date {
    return new Date(this.#clock.wallMs())
  }

  /** Connects a client. It has the same API as that of `connect`. */
  async connect(options: Omit<ConnectOptions, 'servers'> = {}): Promise<Client> {
    this.#checkOpen()
    const client = await this.#node.connect(options)
    this.#clients.push(client)
    return client
  }

  /**
   * Moves the time of the mesh. Whatever is due meanwhile happens in its order: delayed messages, retries, timeouts.
   * Handlers that wait only for promises and for the mesh have done their work when this call resolves. If a handler
   * waits for anything else, such as a database, call `settled` before and after this call.
   */
  async advance(ms: number): Promise<void> {
    this.#checkOpen()
    if (typeof ms !== 'number' || !(ms >= 0 && ms <= ADVANCE_MS_MAX)) {
      throw new MeshError('Validation', `advance takes milliseconds, from 0 to ${ADVANCE_MS_MAX} (a year), not ${ms}`)
    }
    if (this.#isAdvancing) {
      throw new MeshError('Precondition', 'time is being advanced already: await that call of advance first')
    }
    this.#isAdvancing = true
    try {
      await this.#clock.advance(ms)
    } finally {
      this.#isAdvancing = false
    }
  }

  /**
   * Resolves when everything is done that can be done without moving time: messages have reached their handlers, the
   * handlers have finished, and their acknowledgements are stored. Rejects with Timeout if a handler takes too long.
   */
  async settled(options: SettledOptions = {}): Promise<void> {
    this.#checkOpen()
    refuseUnknown('settled', options, ['timeoutMs'])
    const timeoutMs = positive('timeoutMs', options.timeoutMs, SETTLED_MS)
    await this.#handlers.done(() => this.#clock.rest(), timeoutMs)
  }

  /** Closes the clients. The messages of the mesh are gone. May be called again. */
  close(): Promise<void> {
    this.#closing ??= this.#close()
    return this.#closing
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  async #close(): Promise<void> {
    await this.#clock.passUntil(Promise.all(this.#clients.map((client) => client.close())))
    this.#clock.stop()
  }

  #checkOpen(): void {
    if (this.#closing !== undefined) throw new MeshError('Closed', 'the test mesh is closed')
  }
}
