/** Publishes or sends requests during each time slice that the benchmark gives it, and is idle in between. */
import { openSender } from '../clients/open.ts'
import { PublishRun } from './publish-run.ts'
import { bodyMaker, type RoleControl } from './role.ts'

export interface SliceRunnerParams {
  readonly server: string
  readonly topic: string
  readonly size: number
  /** The number of clients. If there are several, each has one call in flight. Default: one. */
  readonly clients?: number | undefined
  readonly window: number
  readonly call: 'publish' | 'request'
  /** The length of a slice. */
  readonly seconds: number
}

export async function sliceRunner(params: SliceRunnerParams, control: RoleControl): Promise<null> {
  const { server, topic, size, window, call, seconds } = params
  const client = await openSender(server, window, params.clients)
  const body = bodyMaker(size)
  const send = (id: number) => client[call](topic, body(id))
  control.onSlice(async () => {
    const run = new PublishRun({ window, until: { warmUpSeconds: 0, seconds } }, send)
    await run.finished
    return run.figures()
  })
  control.ready()
  await control.stop
  await client.close()
  return null
}
