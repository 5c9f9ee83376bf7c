/** The entry point for the unit tests of applications: `import { TestMesh } from 'meshmq/testing'`. */

import { positive, time } from '../../client/base/option-values.ts'
import { isOptions, rejectUnknown } from '../../client/base/options.ts'
import type { Client, ConnectOptions } from '../../client/index.ts'
import { MeshError } from '../../wire/errors.ts'
import { nextTick } from '../base/clock.ts'
import { Handlers } from './handlers.ts'
import { MemoryNode } from './memory-node.ts'
import { TestClock } from './test-clock.ts'

/** Options of {@link TestMesh.start}. */
export interface TestMeshOptions {
  /** The time at which the virtual clock begins: a date, or milliseconds since 1970. Default: the real time. */
  readonly now?: Date | number | undefined
}

/** Options of {@link TestMesh.connect}: those of `connect` without `servers`, and the claims of a customer. */
export interface TestConnectOptions extends Omit<ConnectOptions, 'servers'> {
  /**
   * The claims of the customer's token, such as `{ sub: 'ann' }`. They fill in the placeholders of `user`, and responders
   * see them in `caller`. The user's trust rules are not checked, and the login does not expire.
   */
  readonly claims?: Readonly<Record<string, unknown>> | undefined
}

/** Options of {@link TestMesh.settled}. */
export interface SettledOptions {
  /** How long running handlers may take, in real milliseconds. Default 2 000. */
  readonly timeoutMs?: number | undefined
}

const SETTLED_MS = 2_000
/**
 * The longest time that one call may advance the clock: one year. A larger number is most likely a timestamp that was
 * passed by mistake.
 */
const ADVANCE_MS_MAX = 366 * 24 * 3_600_000
/**
 * The error message for a test runner that replaced `process.nextTick` before the import, as Jest's `enableGlobally`
 * does.
 */
const FAKE_TICKS =
  "process.nextTick was a fake already when 'meshmq/testing' was imported: leave it real (in Jest: doNotFake: ['nextTick']), or use fake timers after the import"

/**
 * A cluster of one node in memory, for unit tests. It needs no ports or files and starts in a few milliseconds, so each
 * test can have its own. Time is virtual for the node and all of its clients: it stands still until
 * {@link TestMesh.advance} moves it, so clients reconnect without backoff. Nothing else about the node and the clients
 * differs from production.
 *
 * A call that has to wait for time returns only after `advance`: a request without a reply, a `receive` with `waitMs`
 * that finds no message, or a `redrive` or `move` with `perSecond`. Start such a call, call `advance`, and then await it.
 * Without `perSecond`, `redrive` and `move` resolve by themselves. If they move more than about 16,000 messages, the
 * time of the mesh advances by a millisecond for each such batch.
 *
 * Fake timers of Jest, vitest and Node do not disturb the mesh, and `advance` does not move them. If the application
 * uses timers of its own, move both.
 *
 * @example
 * ```js
 * const mesh = await TestMesh.start()
 * const client = await mesh.connect()
 * const bodies = []
 * await client.subscribe('reminders', (message) => void bodies.push(message.body))
 * await client.publish('reminders', 'due', { delayMs: 3_600_000 })
 * await mesh.advance(3_600_000) // an hour passes at once
 * await mesh.settled() // bodies is ['due']
 * await mesh.close()
 * ```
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

  /**
   * Starts a mesh with one empty node. Rejects with Precondition if `process.nextTick` was already a fake when
   * `meshmq/testing` was imported.
   */
  static async start(options?: TestMeshOptions): Promise<TestMesh> {
    // Unknown options are not rejected here. If `start` is used directly as a test hook, its argument is the test
    // runner's context.
    const now = isOptions(options) ? (options as TestMeshOptions).now : undefined
    const clock = new TestClock(now === undefined ? undefined : time('now', now))
    let isTicking = false
    nextTick(() => {
      isTicking = true
    })
    const node = await clock.passUntil(MemoryNode.start(clock))
    if (!isTicking) throw new MeshError('Precondition', FAKE_TICKS)
    // Advance the clock beyond 0, since the state machine treats the time 0 as "unknown", for example in the delivery
    // time of a message.
    await clock.advance(1)
    clock.startWall()
    return new TestMesh(clock, node)
  }

  /** The virtual time of the mesh. It begins at the option `now`, or else at the time of {@link TestMesh.start}. */
  get now(): Date {
    return new Date(this.#clock.wallMs())
  }

  /**
   * Connects a client, the same kind that `connect` of `meshmq` returns. Without a login it has all permissions, also
   * if the mesh has users. With `user` and neither a password nor a token, it acts as that user.
   *
   * Rejects with Unauthorized if that user does not exist, and with Closed if the mesh is closed.
   */
  async connect(options: TestConnectOptions = {}): Promise<Client> {
    this.#checkOpen()
    const { claims, ...rest } = options ?? {}
    const client = await this.#node.connect(rest, claims)
    this.#clients.push(client)
    return client
  }

  /**
   * Moves the time of the mesh forward. Everything that is due meanwhile happens in order: schedules, delayed messages,
   * retries, visibility timeouts and other timeouts. Handlers that await only promises and the mesh have finished when
   * this call resolves. If a handler waits for anything else, such as a database, call {@link TestMesh.settled} before
   * and after.
   *
   * Idle time is cheap: a year passes in about a second. A message in flight costs more, since its client keeps renewing
   * its lease.
   *
   * Rejects with Validation if `ms` is out of range, with Precondition while another `advance` is running, and with
   * Closed if the mesh is closed.
   *
   * @param ms - Milliseconds, from 0 to 366 days.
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
   * handlers have finished, and their acknowledgements are stored. Responders and the bodies of `for await` loops count
   * as handlers. Delayed messages, and messages that the test itself has received, are not waited for. A handler that
   * calls `settled` waits only for the others.
   *
   * Rejects with Timeout, naming the running handlers, after `timeoutMs` of real time, and with Closed if the mesh is
   * closed.
   */
  async settled(options: SettledOptions = {}): Promise<void> {
    this.#checkOpen()
    rejectUnknown('settled', options, ['timeoutMs'])
    const timeoutMs = positive('timeoutMs', options.timeoutMs, SETTLED_MS)
    await this.#handlers.done(() => this.#clock.flush(), timeoutMs)
  }

  /** Closes all clients of the mesh and discards its messages. Idempotent. */
  close(): Promise<void> {
    this.#closing ??= this.#close()
    return this.#closing
  }

  /** Calls {@link TestMesh.close} at the end of an `await using` block. */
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
