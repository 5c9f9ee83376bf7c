/**
 * A channel in transaction mode: its publishes and acknowledgements wait for the commit, and then take effect together or
 * not at all.
 */
import type { DirectDelivery } from '../../../../client/raw/index.ts'
import type { Consumers, Verdict } from './consumers.ts'
import type { Publication, Publications } from './publisher.ts'
import type { Tagged } from './unacknowledged.ts'

export class Transaction {
  readonly #publications: Publications
  readonly #consumers: Consumers
  #published: Publication[] = []
  #settled: { readonly taken: Tagged<DirectDelivery>; readonly verdict: Verdict }[] = []

  constructor(publications: Publications, consumers: Consumers) {
    this.#publications = publications
    this.#consumers = consumers
  }

  publish(publication: Publication): void {
    this.#published.push(publication)
  }

  settle(deliveries: readonly Tagged<DirectDelivery>[], verdict: Verdict): void {
    for (const taken of deliveries) this.#settled.push({ taken, verdict })
  }

  async commit(): Promise<void> {
    const published = this.#published
    const settled = this.#settled
    this.#published = []
    this.#settled = []
    const acknowledged = settled.filter(({ verdict }) => verdict === 'ack').map(({ taken: [, delivery] }) => delivery)
    await this.#publications.sendAll(
      published,
      acknowledged.filter(({ isOpen }) => isOpen),
    )
    for (const { taken, verdict } of settled) if (verdict !== 'ack') this.#consumers.settle(taken[1], verdict)
  }

  /** The messages are forgotten, and the client has its deliveries again, which it may settle anew. */
  rollBack(): void {
    this.#consumers.unacknowledged.putBack(this.#settled.map(({ taken }) => taken))
    this.#published = []
    this.#settled = []
  }
}
