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
    // Send the command even if it has no metadata to change: it checks the permission and writes to the audit log.
    await client.admin.addVirtualHost(name, hasMetadata ? { metadata } : {})
    return NO_CONTENT
  }
  // Add the virtual host by importing definitions. The import also denies the new host to RabbitMQ users whose
  // wildcards would otherwise match its names.
  return stored(false, await importFile(call, { vhosts: [{ name, ...given }] }))
}

export async function deleteVirtualHost(call: Call, name: string): Promise<Reply> {
  const { client, raw, services } = call
  const host = hostNamed(call, name)
  // `force` first deletes the virtual host's contents, so only admins get it. For other users it would delete the
  // contents, and then fail to remove the host itself.
  await client.admin.removeVirtualHost(name, { force: services.may(raw.session, 'admin') })
  await deleteDeadLetters(call, host.prefix!)
  await forgetVirtualHost(call, host)
  return NO_CONTENT
}

/**
 * Deletes a removed virtual host's messages from the default dead-letter queue. This must succeed before the users'
 * denied patterns for the host are removed. Access to a dead letter depends on the name of its original queue, and that
 * name now belongs to `/`. So users of `/` could otherwise read these messages.
 */
async function deleteDeadLetters(call: Call, prefix: string): Promise<void> {
  const deadLetters = call.client.queue(DEAD_LETTERS)
  const counts = await deadLetters.deadLetterCounts()
  const origins = new Set(counts.map(({ queue }) => queue).filter((queue) => queue.startsWith(`${prefix}.`)))
  if (origins.size === 0) return
  // Access to a dead letter needs `read` for the queue that it came from. The caller, an admin, may lack that for this
  // virtual host's queues, so grant it temporarily. `forgetVirtualHost` revokes it.
  const reading = { rights: { read: [allOf(prefix)] } }
  if (call.user !== '') await change(call, call.user, (user) => withAdditions(withoutHost(user, prefix), {}, reading))
  // Delete the dead letters by redriving them, since a redrive can select them by the queue that they came from. The
  // redrive's target is a temporary queue, which drops all messages and needs no permission.
  const target = call.client.queue(`sub.${randomUUID()}`)
  await target.declare({ exclusive: true, ttlMs: 0, deadLetter: { drop: true } })
  for (const origin of origins) await deadLetters.redrive({ origin, to: target.name })
  await target.delete()
}
