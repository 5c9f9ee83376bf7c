/** Sends welcome mails through a queue, so that a failed mail is retried and a restart loses none. */
import { Inject, Injectable, type OnApplicationBootstrap } from '@nestjs/common'
import { type Client, PermanentError, type Queue } from 'meshmq'
import { Mailer } from './mailer'
import { MESHMQ } from './meshmq.module'

@Injectable()
export class MailService implements OnApplicationBootstrap {
  private readonly mails: Queue<{ to: string }>

  constructor(
    @Inject(MESHMQ) client: Client,
    @Inject(Mailer) private readonly mailer: Mailer,
  ) {
    this.mails = client.queue('mails')
  }

  async onApplicationBootstrap(): Promise<void> {
    await this.mails.declare({ maxAttempts: 3 })
    await this.mails.consume(({ body }) => this.deliver(body.to), { concurrency: 10 })
  }

  async welcome(to: string): Promise<void> {
    await this.mails.send({ to })
  }

  private async deliver(to: string): Promise<void> {
    if (!to.includes('@')) throw new PermanentError(`'${to}' is no mail address`)
    await this.mailer.send(to)
  }
}
