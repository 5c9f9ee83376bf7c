/**
 * The client's token. If the application gives a function, it is called before each connection, and before the token
 * expires. The new token then renews the login on the open connection.
 */
import { errorText } from '../../wire/error-text.ts'
import { MeshError } from '../../wire/errors.ts'
import type { Clock } from '../base/clock.ts'
import type { Settings } from '../base/connect-options.ts'

/** How long the client waits for the application's function, milliseconds. */
const TOKEN_WAIT_MS = 10_000
/** The wait of a client that can go on with its last token. By default its messages return to their queues after a second. */
const SHORT_WAIT_MS = 100
/** The login is renewed after this share of its remaining time. If that brings no later expiry, the same holds again. */
const RENEW_SHARE = 0.75
const RENEW_MS_MIN = 1_000
/** The interval of attempts after the expiry, while the node still tolerates the token. */
const EXPIRED_RETRY_MS = 5_000

/** Sends the token to the node. */
type Renew = (token: string) => Promise<{ readonly expiresInMs?: number }>

export class TokenSource {
  /** The token for the next hello. */
  current: string | undefined
  /** True from a failure of the function until it gives a token again. */
  isFailing = false
  readonly #settings: Settings
  readonly #clock: Clock
  readonly #renew: Renew
  /** Cancels the one pending step: the timer, the wait for the function, or the renewal. */
  #cancel = () => {}
  /** The numbers of the last call of the function, of the last one that has ended, and of the one that gave `current`. */
  readonly #calls = { begun: 0, ended: 0, taken: 0 }
  #isRefused = false

  constructor(settings: Settings, clock: Clock, renew: Renew) {
    this.#settings = settings
    this.#clock = clock
    this.#renew = renew
    if (typeof settings.token === 'string') this.current = settings.token
  }

  /**
   * Gets the token for a new connection. If the function fails, the last token stays, and `done` gets the error only if
   * there is none. While the last token may still be accepted, the wait is short, and a function that hangs gets none.
   */
  refresh(done: (error?: MeshError) => void): void {
    const { begun, ended } = this.#calls
    const isNeeded = this.current === undefined || this.#isRefused
    this.#ask(isNeeded ? TOKEN_WAIT_MS : ended < begun ? 0 : SHORT_WAIT_MS, done)
  }

  /** Called when a node has refused the login, so that the next connection waits for another token. */
  refused(): void {
    this.#isRefused = true
  }

  #ask(waitMs: number, done: (error?: MeshError) => void): void {
    const { token: source, logger } = this.#settings
    if (typeof source !== 'function') return done()
    this.stop()
    let isOver = false
    this.#cancel = () => {
      isOver = true
      cancelTimer()
    }
    const warn = (cause: unknown) => logger.warn('the token function has failed', { reason: errorText(cause) })
    const end = (failure?: { readonly cause: unknown }) => {
      if (isOver) return
      this.stop()
      if (failure === undefined) return done()
      this.isFailing = true
      if (this.current === undefined)
        return done(new MeshError('Connection', `the token function has failed: ${errorText(failure.cause)}`, failure))
      warn(failure.cause)
      done()
    }
    // The end of a short wait is no failure. The function may still answer, and its own failure is logged then.
    let isLeftRunning = false
    const cancelTimer = this.#clock.setTimer(waitMs, () => {
      isLeftRunning = waitMs < TOKEN_WAIT_MS
      end(isLeftRunning ? undefined : { cause: `no token within ${waitMs} ms` })
    })
    const calls = this.#calls
    const call = ++calls.begun
    const take = async () => {
      const token: unknown = await source()
      if (typeof token !== 'string' || token.trim() === '')
        throw new TypeError('it must return a string that is not empty')
      // A token that comes too late for this attempt serves the next one, unless a later call has answered already.
      if (call < calls.taken) return
      calls.taken = call
      this.#isRefused &&= token === this.current
      this.current = token
      this.isFailing = false
    }
    const answered = (failure?: { readonly cause: unknown }) => {
      calls.ended = Math.max(calls.ended, call)
      if (isLeftRunning && failure !== undefined) warn(failure.cause)
      end(failure)
    }
    take().then(
      () => answered(),
      (cause: unknown) => answered({ cause }),
    )
  }

  /** Keeps the login of a new attachment valid until `stop`. `expiresInMs` is undefined if it does not expire. */
  keepValid(expiresInMs: number | undefined): void {
    this.stop()
    this.#isRefused = false
    if (typeof this.#settings.token !== 'function' || typeof expiresInMs !== 'number') return
    const endMs = this.#clock.now() + expiresInMs
    const delayMs = expiresInMs > 0 ? Math.max(RENEW_MS_MIN, RENEW_SHARE * expiresInMs) : EXPIRED_RETRY_MS
    this.#cancel = this.#clock.setTimer(delayMs, () => this.#ask(TOKEN_WAIT_MS, () => this.#send(endMs)))
  }

  stop(): void {
    this.#cancel()
  }

  #send(endMs: number): void {
    let isCancelled = false
    this.#cancel = () => {
      isCancelled = true
    }
    this.#renew(this.current!).then(
      ({ expiresInMs }) => isCancelled || this.keepValid(expiresInMs),
      ({ message: reason }: Error) => {
        if (isCancelled) return
        this.#settings.logger.warn('the login was not renewed', { reason })
        this.keepValid(endMs - this.#clock.now())
      },
    )
  }
}
