/** The routes that add and delete virtual hosts. Those that list them are in node/admin/management/. */
import { randomUUID } from 'node:crypto'
import { MeshError } from '../../../../wire/errors.ts'
import { virtualHostMetadataProblem } from '../../../../wire/model/management/metadata.ts'
import { DEAD_LETTERS } from '../../../../wire/model/names.ts'
import { allOf, Namespace, ROOT_HOST, virtualHostProblem } from '../../../../wire/model/virtual-host.ts'
import { metadataOf, metadataSchema } from '../definitions/file.ts'
import { bodyOf, type Call, hostNamed, NO_CONTENT, type Reply, stored } from './call.ts'
import { importFile } from './definitions.ts'
import { withAdditions, withoutHost } from './permission-mapping.ts'
import { change, forgetVirtualHost } from './permissions.ts'

export async function putVirtualHost(call: Call, name: string): Promise<Reply> {
  const { client, raw, services } = call
  const given = bodyOf(call, metadataSchema)
  const metadata = metadataOf(given)
  const hasMetadata = Object.keys(metadata).length > 0
  if (name === ROOT_HOST && !hasMetadata) return NO_CONTENT
  const problem = (name === ROOT_HOST ? undefined : virtualHostProblem(name)) ?? virtualHostMetadataProblem(metadata)
  if (problem !== undefined) throw new MeshError('Validation', problem)
  if (new Namespace(name, services.publicFacts.prefixes).exists || !services.may(raw.session, 'admin')) {
    // The command is sent even without metadata, since it checks the permission and writes the audit line.
    await client.admin.addVirtualHost(name, hasMetadata ? { metadata } : {})
    return NO_CONTENT
  }
  // An import adds the virtual host, and also denies it to RabbitMQ users whose wildcards would match its names.
  return stored(false, await importFile(call, { vhosts: [{ name, ...given }] }))
}

export async function deleteVirtualHost(call: Call, name: string): Promise<Reply> {
  const { client, raw, services } = call
  const host = hostNamed(call, name)
  // Use `force` only for admins. For others it would empty the virtual host, and then fail to remove the host.
  await client.admin.removeVirtualHost(name, { force: services.may(raw.session, 'admin') })
  await deleteDeadLetters(call, host.prefix!)
  await forgetVirtualHost(call, host)
  return NO_CONTENT
}

/**
 * Deletes what a removed virtual host has left in the default dead-letter queue. Access to a dead letter follows the name
 * of its origin, which now belongs to `/`. So this must succeed before the users' denials of that name are removed.
 */
async function deleteDeadLetters(call: Call, prefix: string): Promise<void> {
  const deadLetters = call.client.queue(DEAD_LETTERS)
  const counts = await deadLetters.deadLetterCounts()
  const origins = new Set(counts.map(({ queue }) => queue).filter((queue) => queue.startsWith(`${prefix}.`)))
  if (origins.size === 0) return
  // The caller, an admin, may lack `read` for the host's names, so grant it. `forgetVirtualHost` removes it again.
  const reading = { rights: { read: [allOf(prefix)] } }
  if (call.user !== '') await change(call, call.user, (user) => withAdditions(withoutHost(user, prefix), {}, reading))
  // Delete the dead letters by redriving them, since a redrive can select them by source queue. The target is a
  // temporary queue that drops its messages and needs no permission.
  const target = call.client.queue(`sub.${randomUUID()}`)
  await target.declare({ exclusive: true, ttlMs: 0, deadLetter: { drop: true } })
  for (const origin of origins) await deadLetters.redrive({ origin, to: target.name })
  await target.delete()
}
