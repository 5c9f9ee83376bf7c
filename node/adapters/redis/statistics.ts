/** The counters of this node's Redis port, which INFO reports. They start at 0 when the node starts. */
import type { Args } from '../../redis-keyspace/base/arguments.ts'
import { word } from '../../redis-keyspace/base/arguments.ts'

/** Scripts can make up error codes, so only this many are counted by name. */
const ERROR_CODES_MAX = 128
const ERROR_CODE = /^[A-Z]{1,32}(?= |$)/

interface Calls {
  readonly name: string
  count: number
  ms: number
}

export class Statistics {
  connections = 0
  rejectedConnections = 0
  commands = 0
  inputBytes = 0
  outputBytes = 0
  errors = 0
  readonly calls = new Map<object, Calls>()
  readonly errorsByCode = new Map<string, number>()
  /** The current second of the clock, and the numbers of commands in it and in the second before it. */
  #second = 0
  #inSecond = 0
  #inLastSecond = 0

  /** Counts a request that has its reply. `ms` is its share of the time that its pipeline took. */
  countRequest(
    { command, args, bytes }: { readonly command?: object | undefined; readonly args: Args; readonly bytes: number },
    ms: number,
    nowMs: number,
  ): void {
    this.inputBytes += bytes
    if (command === undefined) return
    const calls = this.calls.get(command) ?? this.#addCalls(command, args)
    calls.count++
    calls.ms += ms
    this.commands++
    this.#advance(nowMs)
    this.#inSecond++
  }

  countError(text: string): void {
    const code = ERROR_CODE.exec(text)?.[0] ?? 'ERR'
    const count = this.errorsByCode.get(code) ?? 0
    this.errors++
    if (count > 0 || this.errorsByCode.size < ERROR_CODES_MAX) this.errorsByCode.set(code, count + 1)
  }

  /** The number of commands in the last full second. */
  commandsPerSecond(nowMs: number): number {
    this.#advance(nowMs)
    return this.#inLastSecond
  }

  #addCalls(command: object, args: Args): Calls {
    const calls = { name: word(args[0]).toLowerCase(), count: 0, ms: 0 }
    this.calls.set(command, calls)
    return calls
  }

  #advance(nowMs: number): void {
    const second = Math.floor(nowMs / 1000)
    if (second === this.#second) return
    this.#inLastSecond = second === this.#second + 1 ? this.#inSecond : 0
    this.#inSecond = 0
    this.#second = second
  }
}
