/** The virtual hosts of AMQP clients. */

import type { VirtualHost } from '../../client/browser.ts'
import { allOf, ROOT_HOST } from '../../wire/model/virtual-host.ts'
import { count, counted } from '../format.ts'
import type { PageProps } from '../page.ts'
import { Action, refuseIf } from '../parts/action.tsx'
import { CheckField, nameIn, SelectField, TextField } from '../parts/fields.tsx'
import { type Column, listOptions, Pager, Table } from '../parts/list.tsx'
import { Failure, Nothing } from '../parts/notice.tsx'
import { useMay } from '../permissions.ts'
import { SECOND, usePoll } from '../poll.ts'
import { linkTo } from '../route.ts'
import { useClient } from '../session.ts'

const columns: readonly Column[] = [
  { label: 'Virtual host' },
  { label: 'Full names', isMinor: true, title: 'The pattern for permissions and overrides' },
  { label: 'Queues', isNumber: true, title: 'Its queues and streams' },
  { label: 'Exchanges', isNumber: true, title: 'Without the built-in ones' },
  { label: '', isNumber: true },
]

export function VirtualHosts({ route }: PageProps) {
  const { admin } = useClient()
  const isAdmin = useMay()('admin')
  const { value: hosts, error } = usePoll(() => admin.virtualHosts(), 3 * SECOND)
  const { offset, limit } = listOptions(route, ['name'])
  const add = async (values: FormData) => {
    const name = nameIn(values, 'name')
    const exists = name === ROOT_HOST || (await admin.virtualHosts()).some((host) => host.name === name)
    refuseIf(exists, `the virtual host ${name} exists already`)
    await admin.addVirtualHost(name, { adopt: values.has('adopt') })
    return `The virtual host ${name} is added.`
  }
  return (
    <>
      <div class="title">
        <h1>Virtual hosts</h1>
        <p class="buttons">
          {isAdmin && (
            <Action
              label="Add virtual host"
              isMain
              question="The full names of its queues and exchanges begin with its name and a dot."
              fields={
                <>
                  <TextField label="Name" name="name" isRequired />
                  <CheckField name="adopt">Adopt the queues and exchanges that have this prefix already</CheckField>
                </>
              }
              run={add}
            />
          )}
        </p>
      </div>
      <Failure error={error} />
      {hosts?.length === 0 && <Nothing>There is only the default virtual host, /.</Nothing>}
      <Table columns={columns}>
        {hosts?.slice(offset, offset + limit).map((host) => (
          <tr key={host.name}>
            <td class="name">
              {host.name}
              {host.description && <div class="quiet">{host.description}</div>}
            </td>
            <td class="name minor">
              <code>{allOf(host.prefix)}</code>
            </td>
            <td class="number">
              <a href={linkTo('queues', undefined, { vhost: host.name })}>{count(host.queues)}</a>
            </td>
            <td class="number">
              <a href={linkTo('exchanges', undefined, { vhost: host.name })}>{count(host.exchanges)}</a>
            </td>
            <td class="number">{isAdmin && <RemoveVirtualHost host={host} />}</td>
          </tr>
        ))}
      </Table>
      {hosts !== undefined && <Pager route={route} offset={offset} total={hosts.length} />}
    </>
  )
}

const choices = [
  ['refuse', 'Do not remove it while it has any'],
  ['keep', 'Keep them in /, under their full names'],
  ['force', 'Delete them, with their messages'],
] as const

function RemoveVirtualHost({ host }: { readonly host: VirtualHost }) {
  const { admin } = useClient()
  const remove = async (values: FormData) => {
    const contents = values.get('contents')
    await admin.removeVirtualHost(host.name, { keep: contents === 'keep', force: contents === 'force' })
    return `The virtual host ${host.name} is removed.`
  }
  return (
    <Action
      label="Remove"
      isDangerous
      question={`Removes ${host.name}, which has ${counted(host.queues, 'queue')}, and closes its connections.`}
      fields={<SelectField label="Its queues and exchanges" name="contents" options={choices} />}
      run={remove}
    />
  )
}
