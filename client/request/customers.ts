/** The customers, which are principals with claims, that have open requests at one responder. */
import type { Caller } from '../../wire/frames/requests.ts'
import { Line, type Lined } from './line.ts'

export class Customer<T extends Lined> {
  readonly principal: string
  /** Its requests that run or wait. */
  open = 0
  running = 0
  /** Its requests that wait in the responder's common line. */
  lined = 0
  /** Its requests beyond its share of the slots. */
  deferred: Line<T> | undefined

  constructor(principal: string) {
    this.principal = principal
  }

  defer(request: T): void {
    this.deferred ??= new Line()
    this.deferred.push(request)
  }
}

export class Customers<T extends Lined> {
  readonly #byPrincipal = new Map<string, Customer<T>>()
  /** Consecutive requests often have the same caller. */
  #lastCaller = ''
  #lastPrincipal: string | undefined
  /** The open requests of callers that are no customers. */
  #ofOthers = 0
  /** At each index, the number of customers that run more handlers than that. */
  readonly #runningMore: number[] = []

  /** The number of callers with open requests. All that are no customers count as one. */
  get callers(): number {
    return this.#byPrincipal.size + Math.min(1, this.#ofOthers)
  }

  /** Whether any customer runs more than `count` handlers. */
  anyRunsMore(count: number): boolean {
    return (this.#runningMore[count] ?? 0) > 0
  }

  /** Counts a request of `caller`, which is a `Caller` as JSON. Returns undefined if that is no customer. */
  enter(caller: string): Customer<T> | undefined {
    if (caller !== this.#lastCaller) {
      this.#lastCaller = caller
      this.#lastPrincipal = principalOf(caller)
    }
    if (this.#lastPrincipal === undefined) {
      this.#ofOthers++
      return undefined
    }
    const customer = this.#byPrincipal.get(this.#lastPrincipal) ?? new Customer(this.#lastPrincipal)
    if (customer.open++ === 0) this.#byPrincipal.set(customer.principal, customer)
    return customer
  }

  started(customer: Customer<T>): void {
    const before = customer.running++
    this.#runningMore[before] = (this.#runningMore[before] ?? 0) + 1
  }

  ended(customer: Customer<T>): void {
    this.#runningMore[--customer.running]!--
  }

  leave(customer: Customer<T> | undefined): void {
    if (customer === undefined) this.#ofOthers--
    else if (--customer.open === 0) this.#byPrincipal.delete(customer.principal)
  }
}

function principalOf(caller: string): string | undefined {
  if (!caller.includes('"placeholders":')) return undefined
  const { placeholders = {}, subject } = JSON.parse(caller) as Caller
  // Those who lack all claims have only the placeholder `user`, and are told apart by their subjects.
  return JSON.stringify([placeholders, Object.keys(placeholders).length > 1 || subject])
}
