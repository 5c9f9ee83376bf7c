/** Calls to another thread, which answers each with a `Result`. */
import type { Result } from './messages.ts'
import { pack, unpack } from './values.ts'

export class Calls {
  readonly #pending = new Map<number, PromiseWithResolvers<unknown>>()
  #last = 0
  #ended: { readonly error: unknown } | undefined

  /** `post` sends the request under the given number. */
  make(post: (call: number) => void): Promise<unknown> {
    if (this.#ended !== undefined) return Promise.reject(this.#ended.error)
    const result = Promise.withResolvers<unknown>()
    post(++this.#last)
    this.#pending.set(this.#last, result)
    return result.promise
  }

  answered({ call, value, error }: Result): void {
    const result = this.#pending.get(call)
    this.#pending.delete(call)
    if (error === undefined) result?.resolve(unpack(value))
    else result?.reject(unpack(error))
  }

  /** Rejects the pending calls and all later ones. */
  end(error: unknown): void {
    this.#ended ??= { error }
    for (const result of this.#pending.values()) result.reject(error)
    this.#pending.clear()
  }
}

export async function resultOf(call: number, work: () => unknown): Promise<Result> {
  try {
    return { type: 'result', call, value: pack(await work()) }
  } catch (error) {
    return { type: 'result', call, error: pack(error) }
  }
}
