/** The routes that declare, purge and delete queues and streams. Those that list them are in node/admin/management/. */
import { queueSchema } from '../definitions/file.ts'
import { UnknownArguments } from '../mapping/unknown-arguments.ts'
import { streamDeletion } from '../methods/deletion.ts'
import { Queues } from '../methods/queues.ts'
import { bodyOf, type Call, hostNamed, NO_CONTENT, type Reply, stored } from './call.ts'

/** Returns the AMQP methods for the queues of a virtual host, so that a route behaves as an AMQP client's call does. */
export function queuesOf(call: Call, vhost: string): Queues {
  const { raw, services } = call
  return new Queues(hostNamed(call, vhost), raw, services, new UnknownArguments(services.config.logger), { count: 0 })
}

export async function putQueue(call: Call, vhost: string, name: string): Promise<Reply> {
  const { durable, auto_delete: autoDelete, arguments: table } = bodyOf(call, queueSchema, { name })
  const hasExisted = call.services.publicFacts.kindOf(hostNamed(call, vhost).fullName(name)) !== undefined
  const flags = { durable, autoDelete, exclusive: false, passive: false, noWait: false }
  await queuesOf(call, vhost).declare({ queue: name, ...flags, arguments: table })
  return stored(hasExisted)
}

export async function deleteQueue(call: Call, vhost: string, name: string): Promise<Reply> {
  const { raw, services, query } = call
  const queue = hostNamed(call, vhost).fullName(name)
  const conditions = { ifEmpty: query.get('if-empty') === 'true', ifUnused: query.get('if-unused') === 'true' }
  if (services.publicFacts.kindOf(queue) !== 'stream') await raw.command({ type: 'deleteQueue', queue, ...conditions })
  else await raw.command(await streamDeletion(services, raw.session, queue, conditions))
  return NO_CONTENT
}

export async function purgeQueue(call: Call, vhost: string, name: string): Promise<Reply> {
  await queuesOf(call, vhost).purge({ queue: name, noWait: false })
  return NO_CONTENT
}
