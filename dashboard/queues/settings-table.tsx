/** The settings of a queue, each with its source. */
import type { QueueFigures } from '../../client/browser.ts'
import { policyText } from '../../wire/model/policies/policy.ts'
import { Table } from '../parts/list.tsx'
import { useMay } from '../permissions.ts'
import { OverrideSettings, patternOf } from './overrides.tsx'
import { settingEntries } from './settings.tsx'

const columns = [{ label: 'Setting' }, { label: 'Value' }, { label: 'Set by' }, { label: 'Option', isMinor: true }]

export function SettingsTable({ queue }: { readonly queue: QueueFigures }) {
  const may = useMay()
  return (
    <>
      <Table columns={columns}>
        {settingEntries.map(([name, { label, unset, text }]) => {
          const value = queue[name]
          if (value === undefined && unset === undefined) return null
          return (
            <tr key={name} class={value === undefined ? 'quiet' : ''}>
              <th scope="row">{label}</th>
              <td class="name">{value === undefined ? unset : text(value)}</td>
              <td>{sourceOf(queue, name)}</td>
              <td class="minor">
                <code>{name}</code>
              </td>
            </tr>
          )
        })}
      </Table>
      {may('manage') && (
        <p class="buttons">
          <OverrideSettings queue={queue} />
        </p>
      )}
    </>
  )
}

/** Names the source of a setting's value: an operator's override, a policy, the declaration or the default. */
function sourceOf(queue: QueueFigures, name: string): string {
  const pattern = patternOf(queue, name)
  if (queue.overridden?.includes(name))
    return pattern === undefined ? 'operator' : `operator, by the pattern ${pattern}`
  if (name === 'deadLetter' && queue.deadLetterRefusal) return `declaration, but refused: ${queue.deadLetterRefusal}`
  return policyText(queue.policies, name) ?? (queue[name] === undefined ? 'default' : 'declaration')
}
