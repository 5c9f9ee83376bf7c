/** Provides one client to the application. At shutdown, running jobs finish before the client closes. */
import { Inject, Module, type OnApplicationShutdown, type OnModuleDestroy } from '@nestjs/common'
import { type Client, connect } from 'meshmq'

export const MESHMQ = Symbol('meshmq client')

@Module({ providers: [{ provide: MESHMQ, useFactory: () => connect() }], exports: [MESHMQ] })
export class MeshmqModule implements OnModuleDestroy, OnApplicationShutdown {
  constructor(@Inject(MESHMQ) private readonly client: Client) {}

  async onModuleDestroy(): Promise<void> {
    await this.client.drain()
  }

  async onApplicationShutdown(): Promise<void> {
    await this.client.close()
  }
}
