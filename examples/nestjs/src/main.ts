/** Starts the worker and gives it one job. It runs until SIGINT or SIGTERM. */
import { NestFactory } from '@nestjs/core'
import { AppModule } from './app.module'
import { MailService } from './mail.service'

async function bootstrap(): Promise<void> {
  const app = await NestFactory.createApplicationContext(AppModule)
  app.enableShutdownHooks()
  await app.get(MailService).welcome('jo@example.com')
}

void bootstrap()
