/** Code that a page loads at its first use, and that Node has from the start. */
import { errorText } from '../../wire/error-text.ts'
import { MeshError } from '../../wire/errors.ts'
import { aborted, type CallOptions, onAbort } from './abort.ts'
import type { Clock } from './clock.ts'

/**
 * Makes a call with the code. If the code is there, `call` runs at once, and so keeps its order among the client's other
 * calls. `options` are the unchecked options of the call, whose signal aborts the wait for the code.
 */
export type OnDemand<Code> = <T>(options: unknown, call: (code: Code) => Promise<T>) => Promise<T>

/** Calls `load` until it has succeeded once. A call fails with `Connection` if that takes longer than `timeoutMs`. */
export function onDemand<Code>(load: () => Promise<Code>, clock: Clock, timeoutMs: number): OnDemand<Code> {
  let loaded: Code | undefined
  const wait = (signal: AbortSignal | undefined) =>
    new Promise<Code>((resolve, reject) => {
      if (signal?.aborted) return reject(aborted(signal, 'not-applied'))
      const end = (error?: MeshError) => {
        cancelTimer()
        cancelAbort?.()
        if (error === undefined) resolve(loaded!)
        else reject(error)
      }
      const fail = (cause: unknown) => {
        const message = `the code of this call cannot be loaded: ${errorText(cause)}`
        end(new MeshError('Connection', message, { outcome: 'not-applied', cause }))
      }
      const cancelTimer = clock.setTimer(timeoutMs, () => fail(`no answer within ${timeoutMs} ms`))
      const cancelAbort = signal && onAbort(signal, () => end(aborted(signal, 'not-applied')))
      load().then((code) => {
        loaded = code
        end()
      }, fail)
    })
  return async (options, call) => {
    const signal = (options as CallOptions | null | undefined)?.signal
    return await call(loaded ?? (await wait(signal instanceof AbortSignal ? signal : undefined)))
  }
}
