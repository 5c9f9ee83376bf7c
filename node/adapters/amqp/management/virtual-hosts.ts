/** The routes that add and delete virtual hosts. Those that list them are in node/admin/management/. */
import { MeshError } from '../../../../wire/errors.ts'
import { virtualHostMetadataProblem } from '../../../../wire/model/management/metadata.ts'
import { Namespace, ROOT_HOST, virtualHostProblem } from '../../../../wire/model/virtual-host.ts'
import { metadataOf, metadataSchema } from '../definitions/file.ts'
import { bodyOf, type Call, hostNamed, NO_CONTENT, type Reply, stored } from './call.ts'
import { importFile } from './definitions.ts'
import { forgetVirtualHost } from './permissions.ts'

export async function putVirtualHost(call: Call, name: string): Promise<Reply> {
  const { client, raw, services } = call
  const given = bodyOf(call, metadataSchema)
  const metadata = metadataOf(given)
  const hasMetadata = Object.keys(metadata).length > 0
  if (name === ROOT_HOST && !hasMetadata) return NO_CONTENT
  const problem = (name === ROOT_HOST ? undefined : virtualHostProblem(name)) ?? virtualHostMetadataProblem(metadata)
  if (problem !== undefined) throw new MeshError('Validation', problem)
  if (new Namespace(name, services.publicFacts.prefixes).exists || !services.may(raw.session, 'admin')) {
    // Even without metadata, this checks the permission and writes the audit line.
    await client.admin.addVirtualHost(name, hasMetadata ? { metadata } : {})
    return NO_CONTENT
  }
  // An import also keeps the users of RabbitMQ whose wildcards would match the new names out of the virtual host.
  return stored(false, await importFile(call, { vhosts: [{ name, ...given }] }))
}

export async function deleteVirtualHost(call: Call, name: string): Promise<Reply> {
  const { client, raw, services } = call
  const host = hostNamed(call, name)
  // Without `admin`, the contents must not be deleted before the removal of the virtual host is refused.
  await client.admin.removeVirtualHost(name, { force: services.may(raw.session, 'admin') })
  await forgetVirtualHost(call, host)
  return NO_CONTENT
}
