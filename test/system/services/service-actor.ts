/** What the services and their callers have in common. */
import { Client } from '../../../client/client.ts'
import { Violation } from '../../simulation/violation.ts'
import type { Random } from '../../support/random.ts'
import { Actor, type ActorContext } from '../actors.ts'
import type { SimulatedClient } from '../client.ts'
import type { History } from './history.ts'

export abstract class ServiceActor extends Actor {
  protected readonly history: History
  protected client: Client | undefined
  /** The handlers, generators and calls of the application that have not ended. */
  protected open = 0

  constructor(process: SimulatedClient, shared: ActorContext, random: Random, history: History) {
    super(process, shared, random)
    this.history = history
  }

  protected abstract begin(): void

  protected work(client: Client): void {
    this.client = client
    this.begin()
  }

  /** Describes what is left of requests in this process; empty if nothing is. */
  get leftovers(): string {
    if (this.client === undefined) return `${this.process.name} is not connected`
    const { requests, queries, responders } = Client.sessionOf(this.client)
    const { open, tasks } = responders.incoming
    const left = {
      application: this.open,
      sent: requests.open + queries.pending,
      received: open.size,
      tasks: tasks.open,
    }
    return Object.values(left).some((count) => count !== 0) ? `${this.process.name} ${JSON.stringify(left)}` : ''
  }

  /** Fails the run without throwing, since the SDK would take a handler's exception for its answer. */
  protected expect(isTrue: boolean, rule: string, detail: string): void {
    if (isTrue) return
    this.shared.guard(() => {
      throw new Violation(rule, `${this.process.name}: ${detail}`)
    })
  }
}
