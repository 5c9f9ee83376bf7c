/** The addresses at which the protocol adapters of the nodes accept clients. */
import type { Endpoint } from '../../../wire/model/endpoint.ts'
import { NODES_MAX } from './constants.ts'

export interface StoredEndpoint extends Omit<Endpoint, 'isRunning'> {
  readonly protocol: string
  readonly bootId: number
}

export class Endpoints {
  /** The endpoints of all nodes and protocols, in the order in which they were first advertised. */
  readonly #all = new Map<string, StoredEndpoint>();

  [Symbol.iterator](): IterableIterator<StoredEndpoint> {
    return this.#all.values()
  }

  put(endpoint: StoredEndpoint): void {
    this.#all.set(keyOf(endpoint), endpoint)
  }

  /**
   * Adds or updates the address of a node's adapter. Also gives the node a number that is unique for the protocol, such
   * as Kafka's broker id. A known node keeps its number. A new node gets the number at the end of its name (3 for
   * `node3`), or 1 if the name has none. If that number is taken, the node gets the next free number.
   */
  advertise(advertised: Omit<StoredEndpoint, 'number'>): void {
    const known = this.#all.get(keyOf(advertised))
    if (known === undefined && this.#all.size >= NODES_MAX) return
    const taken = new Set(
      [...this].filter(({ protocol }) => protocol === advertised.protocol).map(({ number }) => number),
    )
    let number = Number(/\d{1,6}$/.exec(advertised.node)?.[0] ?? 1)
    while (taken.has(number)) number++
    this.put({ ...advertised, number: known?.number ?? number })
  }

  clear(): void {
    this.#all.clear()
  }
}

function keyOf({ protocol, node }: Pick<StoredEndpoint, 'protocol' | 'node'>): string {
  return `${protocol}\0${node}`
}
