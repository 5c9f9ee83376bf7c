/** The routes that add and delete virtual hosts. Those that list them are in node/admin/management/. */
import { MeshError } from '../../../../wire/errors.ts'
import { Namespace, ROOT_HOST, virtualHostProblem } from '../../../../wire/model/virtual-host.ts'
import { type Call, hostNamed, NO_CONTENT, type Reply, stored } from './call.ts'
import { importFile } from './definitions.ts'
import { forgetVirtualHost, grantEverything } from './permissions.ts'

export async function putVirtualHost(call: Call, name: string): Promise<Reply> {
  const { client, raw, services, body, user } = call
  if (name === ROOT_HOST) return NO_CONTENT
  const problem = virtualHostProblem(name)
  if (problem !== undefined) throw new MeshError('Validation', problem)
  if (new Namespace(name, services.publicFacts.prefixes).exists || !services.may(raw.session, 'admin')) {
    // This changes nothing, but checks the permission and writes the audit line.
    await client.admin.addVirtualHost(name)
    return NO_CONTENT
  }
  // An import also keeps the users of RabbitMQ whose wildcards would match the new names out of the virtual host.
  const omissions = await importFile(call, {
    vhosts: [{ name, default_queue_type: body.default_queue_type || undefined }],
  })
  // As in RabbitMQ, the user who adds a virtual host may use it.
  if (user !== '') await grantEverything(call, hostNamed(call, name), user)
  return stored(false, omissions)
}

export async function deleteVirtualHost(call: Call, name: string): Promise<Reply> {
  const { client, raw, services } = call
  const host = hostNamed(call, name)
  // Without `admin`, the contents must not be deleted before the removal of the virtual host is refused.
  await client.admin.removeVirtualHost(name, { force: services.may(raw.session, 'admin') })
  await forgetVirtualHost(call, host.prefix!)
  return NO_CONTENT
}
