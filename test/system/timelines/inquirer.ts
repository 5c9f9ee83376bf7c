/** Asks for timelines at any node during the faults. */
import type { Client } from '../../../client/index.ts'
import { Actor } from '../actors.ts'

export class Inquirer extends Actor {
  protected work(client: Client): void {
    const next = () => this.after(this.random.exponential(400), () => this.work(client))
    if (this.shared.isBusy) this.follow(this.ask(client), next, next)
  }

  protected async ask(client: Client): Promise<void> {
    const model = this.shared.timelines!
    const [text, askedAt] = [model.draw(this.random), model.time]
    if (text !== undefined) model.check(text, await client.timeline(text), askedAt)
  }
}
