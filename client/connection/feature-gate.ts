/**
 * Waits until the cluster supports a feature. While nodes of the previous release are members, the cluster runs an older
 * machine version. A call that needs a newer one waits until it is in force, so that a service of the new release may
 * start during a rolling upgrade.
 */

import { MeshError } from '../../wire/errors.ts'
import { MACHINE_VERSION_MIN } from '../../wire/machine-version.ts'
import { aborted, onAbort } from '../base/abort.ts'
import type { Clock } from '../base/clock.ts'
import { sleep } from '../base/timeouts.ts'

/** The interval at which the cluster's machine version is polled while a call waits for an upgrade, milliseconds. */
const POLL_MS = 500

export interface FeatureGateContext {
  readonly clock: Clock
  /** Queries the cluster status from the client's node. Rejects after `timeoutMs` at the latest. */
  status(timeoutMs: number): Promise<Status>
}

interface WaitingCall {
  readonly version: number
  readonly proceed: () => void
}

/** Tracks the cluster's machine version as far as the client knows it, and the calls that wait for a newer one. */
export class FeatureGate {
  /** If true, a call that needs a newer machine version fails at once with Unsupported. The CLI sets this flag. */
  failsFast = false
  readonly #context: FeatureGateContext
  #inForce = MACHINE_VERSION_MIN
  /** The calls that wait for a newer machine version, in the order in which they were made. */
  readonly #waiting = new Map<WaitingCall, Promise<number>>()

  constructor(context: FeatureGateContext) {
    this.#context = context
  }

  isInForce(version: number): boolean {
    return this.#inForce >= version
  }

  /** Records the machine version that a node has reported. The calls that waited for it continue in their order. */
  learn(version: number): void {
    if (version <= this.#inForce) return
    this.#inForce = version
    for (const call of this.#waiting.keys()) if (call.version <= version) call.proceed()
  }

  /** Forgets the known machine version after a lost session, since the next session may be in another cluster. */
  forget(): void {
    this.#inForce = MACHINE_VERSION_MIN
  }

  /**
   * Waits until the cluster runs this machine version, and resolves with the unused part of `timeoutMs`. Rejects with
   * Unsupported at the deadline, and with Aborted.
   */
  until(version: number, what: string, timeoutMs: number, signal?: AbortSignal): Promise<number> {
    if (signal?.aborted) return Promise.reject(aborted(signal, 'not-applied'))
    if (this.isInForce(version)) return Promise.resolve(timeoutMs)
    const { clock } = this.#context
    const deadlineMs = clock.now() + timeoutMs
    let call!: WaitingCall
    let cancelAbort = () => {}
    const waiting = new Promise<number>((resolve, reject) => {
      const end = () => {
        this.#waiting.delete(call)
        cancelAbort()
      }
      const proceed = () => {
        end()
        resolve(deadlineMs - clock.now())
      }
      const fail = (error: unknown) => {
        end()
        reject(error)
      }
      call = { version, proceed }
      if (signal !== undefined) cancelAbort = onAbort(signal, () => fail(aborted(signal, 'not-applied')))
      untilSupported(this.#context, version, what, timeoutMs, this.failsFast).then(() => this.learn(version), fail)
    })
    this.#waiting.set(call, waiting)
    return waiting
  }

  get isWaitedFor(): boolean {
    return this.#waiting.size > 0
  }

  /** Resolves when all calls that are now waiting for a newer machine version have continued or failed. */
  async drained(): Promise<void> {
    await Promise.allSettled(this.#waiting.values())
  }
}

/**
 * Polls until the cluster runs the machine version `version`, and resolves with the unused part of `timeoutMs`. At the
 * deadline it rejects with Unsupported, or with the last query's error. With `failsFast`, an older version rejects at
 * once.
 */
export async function untilSupported(
  context: FeatureGateContext,
  version: number,
  what: string,
  timeoutMs: number,
  failsFast = false,
): Promise<number> {
  const { clock } = context
  const deadlineMs = clock.now() + timeoutMs
  for (;;) {
    const problem = await problemWith(context, version, what, deadlineMs - clock.now())
    if (problem === undefined) return deadlineMs - clock.now()
    if (failsFast && problem.code === 'Unsupported') throw problem
    if (!problem.retryable || clock.now() + POLL_MS > deadlineMs) throw problem
    await sleep(clock, POLL_MS)
  }
}

/** Queries the cluster's machine version once. Returns undefined if `version` is in force, and otherwise the error. */
async function problemWith(
  context: FeatureGateContext,
  version: number,
  what: string,
  timeoutMs: number,
): Promise<MeshError | undefined> {
  try {
    const { machine } = await context.status(timeoutMs)
    if (machine.version >= version) return undefined
    const why = machine.waitsFor.join('; ') || "run 'meshmq cluster upgrade' once all nodes run the new release"
    return new MeshError('Unsupported', `the cluster has no ${what} yet: ${why}`)
  } catch (error) {
    if (error instanceof MeshError) return error
    throw error
  }
}

/** The part of the node's status that is read here. */
interface Status {
  readonly machine: { readonly version: number; readonly waitsFor: readonly string[] }
}
