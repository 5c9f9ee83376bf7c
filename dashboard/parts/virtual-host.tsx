/** Virtual hosts on the pages of queues and exchanges, which show full names. */
import type { VirtualHost } from '../../client/browser.ts'
import { Namespace, prefixOf, ROOT_HOST } from '../../wire/model/virtual-host.ts'
import { useMay } from '../permissions.ts'
import { SECOND, usePoll } from '../poll.ts'
import { linkTo, type Route } from '../route.ts'
import { useClient } from '../session.ts'
import { BadgeList } from './badge-list.tsx'
import { nameIn, SelectField, TextField } from './fields.tsx'

/** The virtual hosts other than `/`. Empty if the user may not list them. */
export function useVirtualHosts(): readonly VirtualHost[] {
  const { admin } = useClient()
  const mayList = useMay()('observe')
  return usePoll(async () => (mayList ? await admin.virtualHosts() : []), 10 * SECOND).value ?? []
}

/** Names the virtual host of a queue or exchange, unless that is `/`. */
export function VirtualHostBadge({ name }: { readonly name: string }) {
  const namespace = Namespace.of(name, new Set(useVirtualHosts().map(({ prefix }) => prefix)))
  if (namespace.name === ROOT_HOST) return null
  const title = `AMQP clients of this virtual host know it as ${namespace.localName(name)}`
  return <BadgeList badges={[{ text: `virtual host ${namespace.name}`, title }]} />
}

/** The beginning of the names in the virtual host to which the URL limits a list. Empty without such a limit. */
export function prefixIn({ params }: Route): string {
  const host = params.get('vhost')
  return host ? `${prefixOf(host)}.` : ''
}

export function VirtualHostFilter({ route }: { readonly route: Route }) {
  const host = route.params.get('vhost')
  if (!host) return null
  return (
    <p class="notice">
      Only the virtual host <b>{host}</b> is listed. <a href={linkTo(route.page)}>Show all</a>
    </p>
  )
}

/** The form fields for the name of a new queue or exchange, and for its virtual host if there are several. */
export function NameFields({ hosts }: { readonly hosts: readonly VirtualHost[] }) {
  const options = [ROOT_HOST, ...hosts.map(({ name }) => name)].map((name) => [name, name] as const)
  return (
    <div class="fields">
      <TextField label="Name" name="name" isRequired />
      {hosts.length > 0 && <SelectField label="Virtual host" name="virtualHost" options={options} />}
    </div>
  )
}

/** Returns the full name of `name` in the virtual host chosen in `NameFields`. Names in `/` stay as typed. */
export function fullNameIn(values: FormData, name = nameIn(values, 'name')): string {
  const host = String(values.get('virtualHost') ?? ROOT_HOST)
  return host === ROOT_HOST ? name : new Namespace(host, new Set()).fullName(name)
}
