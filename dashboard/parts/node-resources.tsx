/** The disk, memory and alerts of every member. */
import type { NodeResources as Resources } from '../../client/browser.ts'
import { bytes, count } from '../format.ts'
import { isNodeAlarm } from '../status.ts'
import { type Column, Table } from './list.tsx'
import { Failure } from './notice.tsx'

const columns: readonly Column[] = [
  { label: 'Node' },
  { label: 'Free disk', isNumber: true },
  { label: 'Memory', isNumber: true, title: 'The resident memory of its process' },
  { label: 'Clients', isNumber: true },
  { label: 'Release', isNumber: true, isMinor: true },
]

interface NodeResourcesProps {
  readonly value: readonly Resources[] | undefined
  readonly error: Error | undefined
}

export function NodeResources({ value, error }: NodeResourcesProps) {
  return (
    <section aria-label="Disk and memory">
      <h2>Disk and memory</h2>
      <Failure error={error} />
      <Table columns={columns}>
        {value?.map(({ node, problem, alarms = [], diskFreeBytes, diskFull, memoryBytes, sessions, version }) => (
          <tr key={node}>
            <td class="name">
              {node}
              {(problem === undefined ? alarms.filter(isNodeAlarm) : [problem]).map((text) => (
                <div key={text} class="bad">
                  {text}
                </div>
              ))}
            </td>
            <td class={diskFull ? 'number bad' : 'number'}>{bytes(diskFreeBytes)}</td>
            <td class="number">{bytes(memoryBytes)}</td>
            <td class="number">{sessions === undefined ? '–' : count(sessions)}</td>
            <td class="number minor">{version ?? '–'}</td>
          </tr>
        ))}
      </Table>
    </section>
  )
}
