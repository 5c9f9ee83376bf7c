/** Consumes a queue until it is stopped. Some of the messages may fail, and all others are acknowledged. */
import { loadSdk } from '../clients/meshmq.ts'
import { bodyId, type RoleControl } from './role.ts'

export interface FailingConsumerParams {
  readonly server: string
  readonly queue: string
  readonly prefetch: number
  /** One of this many messages fails. Default: none. */
  readonly failEvery?: number
}

export interface FailingConsumerResult {
  readonly failed: number
}

export async function failingConsumer(
  params: FailingConsumerParams,
  control: RoleControl,
): Promise<FailingConsumerResult> {
  const { server, queue, prefetch, failEvery } = params
  const { connect } = await loadSdk()
  const client = await connect({ servers: server, logger: false })
  let failed = 0
  const handle = ({ body }: { readonly body: Uint8Array }) => {
    if (failEvery === undefined || bodyId(body) % failEvery !== 0) return
    failed++
    throw new Error('this message fails on purpose')
  }
  await client.queue<Uint8Array>(queue).consume(handle, { prefetch })
  control.ready()
  await control.stop
  await client.drain()
  await client.close()
  return { failed }
}
