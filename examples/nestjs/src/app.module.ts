/** The application's root module. */
import { Module } from '@nestjs/common'
import { MailService } from './mail.service'
import { Mailer } from './mailer'
import { MeshmqModule } from './meshmq.module'

@Module({ imports: [MeshmqModule], providers: [Mailer, MailService] })
export class AppModule {}
