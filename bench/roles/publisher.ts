/** Publishes messages to a topic. */
import { openSender } from '../clients/open.ts'
import { type FeatureName, featureOf } from '../publish-features.ts'
import { type PublishFigures, type PublishPlan, PublishRun } from './publish-run.ts'
import { bodyMaker, cpuSince, type RoleControl } from './role.ts'

export interface PublisherParams extends PublishPlan {
  readonly server: string
  readonly topic: string
  readonly size: number
  /** The number of clients. If there are several, each has one call in flight. Default: one. */
  readonly clients?: number | undefined
  /** The stream to which the messages are appended. Default: they are published. */
  readonly stream?: string | undefined
  /** Default: plain messages. */
  readonly feature?: FeatureName
}

export interface PublisherResult extends PublishFigures {
  readonly cpuSeconds: number
}

export async function publisher(params: PublisherParams, control: RoleControl): Promise<PublisherResult> {
  const { server, topic, size, window, stream, feature = 'plain' } = params
  const client = await openSender(server, window, params.clients)
  const body = bodyMaker(size)
  const { publish: optionsOf } = featureOf(feature)
  control.ready()
  await control.go
  const cpu = process.cpuUsage()
  const isAppend = stream !== undefined && client.append !== undefined
  const run = new PublishRun(params, (id) =>
    isAppend ? client.append!(stream, topic, body(id)) : client.publish(topic, body(id), optionsOf?.(id)),
  )
  await run.finished
  const cpuSeconds = cpuSince(cpu)
  await client.close()
  return { ...run.figures(), cpuSeconds }
}
