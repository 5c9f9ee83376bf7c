/**
 * The round robin of keys, in which all keys of one customer share a turn (ADR 88). A customer is a principal with
 * claims. Its keys are in a sorted set of their own, and only the first of them competes with the other keys.
 */
import { Heap, slotsAt } from '../../base/heap.ts'
import type { KeyQueue } from './key-table.ts'

export interface Customer {
  readonly principal: string
  /** The turn that its last served key has got. None of its keys comes earlier, unless its own turn was undone. */
  turn: number
  /** The number of its keys that are in use. */
  keys: number
}

interface SortedKeys {
  readonly first: KeyQueue | undefined
  put(keyQueue: KeyQueue): void
  remove(keyQueue: KeyQueue): void
}

interface CustomerKeys {
  readonly keys: SortedKeys
  readonly slots: number[]
}

export class TurnOrder {
  readonly #createSet: () => SortedKeys
  readonly #isBefore: (a: KeyQueue, b: KeyQueue) => boolean
  readonly #others: SortedKeys
  readonly #byCustomer = new Map<Customer, CustomerKeys>()
  readonly #customers: Heap<CustomerKeys>

  /** The sets of `createSet` sort keys by their own turns. `isBefore` also considers the turns of their customers. */
  constructor(createSet: () => SortedKeys, isBefore: (a: KeyQueue, b: KeyQueue) => boolean) {
    this.#createSet = createSet
    this.#isBefore = isBefore
    this.#others = createSet()
    this.#customers = new Heap(slotsAt<CustomerKeys>(0), (a, b) => isBefore(a.keys.first!, b.keys.first!))
  }

  get first(): KeyQueue | undefined {
    const other = this.#others.first
    const ofCustomer = this.#customers.first?.keys.first
    return ofCustomer !== undefined && (other === undefined || this.#isBefore(ofCustomer, other)) ? ofCustomer : other
  }

  /** Adds or removes a key queue. Remove it before changing a field that determines its order. */
  set(keyQueue: KeyQueue, customer: Customer | undefined, isMember: boolean): void {
    if (customer === undefined) return isMember ? this.#others.put(keyQueue) : this.#others.remove(keyQueue)
    if (isMember && !this.#byCustomer.has(customer))
      this.#byCustomer.set(customer, { keys: this.#createSet(), slots: [-1] })
    const own = this.#byCustomer.get(customer)
    if (own === undefined) return
    if (isMember) own.keys.put(keyQueue)
    else own.keys.remove(keyQueue)
    if (own.keys.first !== undefined) return this.#customers.put(own)
    this.#customers.remove(own)
    this.#byCustomer.delete(customer)
  }

  /** Call it after the customer's turn has changed. */
  reorder(customer: Customer): void {
    const own = this.#byCustomer.get(customer)
    if (own !== undefined) this.#customers.put(own)
  }
}
