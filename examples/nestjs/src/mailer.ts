/** Stands for the application's mail provider. */
import { Injectable } from '@nestjs/common'

@Injectable()
export class Mailer {
  async send(to: string): Promise<void> {
    console.log('mail to', to)
  }
}
