/** The bindings of a queue to topics and to exchanges, with the actions that add and remove them. */
import type { QueueStats } from '../../client/browser.ts'
import { BINDING_EXISTS, BINDING_GONE, Bind, BindingCondition, Unbind } from '../exchanges/binding.tsx'
import { Action, refuseIf } from '../parts/action.tsx'
import { nameIn, TextField } from '../parts/fields.tsx'
import { type Column, Table } from '../parts/list.tsx'
import { Nothing } from '../parts/notice.tsx'
import { useMay } from '../permissions.ts'
import { linkTo } from '../route.ts'
import { useClient } from '../session.ts'

const columns: readonly Column[] = [{ label: 'From' }, { label: 'Pattern or key' }, { label: '', isNumber: true }]

export function Bindings({ queue: stats }: { readonly queue: QueueStats }) {
  const { queue: name, bindings, boundTo = [] } = stats
  const queue = useClient().queue(name)
  const may = useMay()
  const isBound = async (pattern: string) => (await queue.stats({ consistent: true })).bindings.includes(pattern)
  const bind = async (values: FormData) => {
    const pattern = nameIn(values, 'pattern')
    refuseIf(await isBound(pattern), BINDING_EXISTS)
    await queue.bind(pattern)
    return `${name} is bound to ${pattern}.`
  }
  const unbind = async (pattern: string) => {
    refuseIf(!(await isBound(pattern)), BINDING_GONE)
    await queue.unbind(pattern)
    return 'The binding is removed.'
  }
  return (
    <>
      {bindings.length + boundTo.length === 0 && (
        <Nothing>No bindings: the queue gets only messages sent to it directly.</Nothing>
      )}
      <Table columns={columns}>
        {bindings.map((pattern) => (
          <tr key={pattern}>
            <td>Topics</td>
            <td class="name">
              <code>{pattern}</code>
            </td>
            <td class="number">
              {may('configure', name) && (
                <Action
                  label="Unbind"
                  isDangerous
                  question={`${name} no longer gets new messages through ${pattern}. Those in the queue stay.`}
                  run={() => unbind(pattern)}
                />
              )}
            </td>
          </tr>
        ))}
        {boundTo.map((source) => (
          <tr key={JSON.stringify(source)}>
            <td class="name">
              Exchange <a href={linkTo('exchanges', source.exchange)}>{source.exchange}</a>
            </td>
            <td class="name">
              <BindingCondition binding={source} />
            </td>
            <td class="number">
              <Unbind binding={{ ...source, queue: name }} />
            </td>
          </tr>
        ))}
      </Table>
      {may('configure', name) && (
        <p class="buttons">
          {may('subscribe') && (
            <Action
              label="Bind to topics"
              question={`${name} gets the messages of all topics that match. * stands for one word, # for any number.`}
              fields={<TextField label="Pattern" name="pattern" placeholder="orders.*" isRequired />}
              run={bind}
            />
          )}
          <Bind queue={name} />
        </p>
      )}
    </>
  )
}
