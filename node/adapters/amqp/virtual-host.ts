/** Opens the virtual host that a connection asks for. */
import { isConfinedToHosts, mayUseHost, Namespace, ROOT_HOST } from '../../../wire/model/virtual-host.ts'
import type { AdapterHost } from '../shared/adapter.ts'
import { AmqpError } from './codec/errors.ts'

/** Throws AmqpError 530 if there is no such virtual host, or the user has no permission in it. */
export function openVirtualHost(
  { publicFacts, access }: Pick<AdapterHost, 'publicFacts' | 'access'>,
  name: string,
  user: string,
  onForbidden?: () => void,
): Namespace {
  // The set of prefixes is looked up at each call, since the replica replaces it when it installs a checkpoint.
  const prefixes = { has: (prefix: string) => publicFacts.prefixes.has(prefix) }
  // The empty name means `/`, since some clients parse a URL that ends in `/` as the empty virtual host.
  const host = new Namespace(name === '' ? ROOT_HOST : name, prefixes)
  if (!host.exists) throw new AmqpError(530, `vhost ${name} not found`)
  const permissions = access.permissionsOf(user)
  if (permissions === undefined) return host
  const isRefused =
    host.prefix === undefined ? isConfinedToHosts(permissions, prefixes) : !mayUseHost(permissions, host.prefix)
  if (!isRefused) return host
  onForbidden?.()
  throw new AmqpError(530, `access to vhost '${host.name}' refused for user '${user}'`)
}

export function hostRemoved({ name }: Namespace): AmqpError {
  return new AmqpError(320, `broker forced connection closure with reason 'vhost '${name}' is deleted'`)
}
