/** The limits of the cluster, and their use. */

import type { LimitUsage } from '../../client/browser.ts'
import { bytes, count, duration, exactBytes, exactDuration } from '../format.ts'
import { Action } from '../parts/action.tsx'
import { NumberField, numberIn } from '../parts/fields.tsx'
import { type Column, Table } from '../parts/list.tsx'
import { Failure } from '../parts/notice.tsx'
import { useMay } from '../permissions.ts'
import { SECOND, usePoll } from '../poll.ts'
import { useClient } from '../session.ts'

/** From this share of a limit on, its use is highlighted. The alert `MeshmqNearLimit` has the same threshold. */
const WARNING_SHARE = 0.8

const columns: readonly Column[] = [
  { label: 'Name' },
  { label: 'Counts', isMinor: true },
  { label: 'Used', isNumber: true },
  { label: 'Limit', isNumber: true },
  { label: 'Use', isNumber: true },
  {
    label: 'Memory at the limit',
    isNumber: true,
    isMinor: true,
    title: 'An estimate of what each node needs at the limit',
  },
  { label: '', isNumber: true },
]

const formats = { count, bytes, ms: duration }
const exactFormats = { count, bytes: exactBytes, ms: exactDuration }
const fieldLabels = { count: 'Limit', bytes: 'Limit in bytes', ms: 'Limit in milliseconds' }

export function Limits() {
  const { admin } = useClient()
  const isAdmin = useMay()('admin')
  const { value: limits, error } = usePoll(() => admin.limits(), 3 * SECOND)
  return (
    <>
      <div class="title">
        <h1>Limits</h1>
      </div>
      <Failure error={error} />
      <Table columns={columns}>
        {limits?.map((each) => {
          const { name, description, unit, used, limit, memoryBytes } = each
          const percent = `${Math.floor((100 * used) / limit)} %`
          return (
            <tr key={name}>
              <td>{name}</td>
              <td class="minor">{description}</td>
              <td class="number">{formats[unit](used)}</td>
              <td class="number">{exactFormats[unit](limit)}</td>
              <td class="number">
                {used >= WARNING_SHARE * limit ? <span class="badge warning">{percent}</span> : percent}
              </td>
              <td class="number minor">{memoryBytes > 0 && bytes(memoryBytes)}</td>
              <td class="number">{isAdmin && <ChangeLimit usage={each} />}</td>
            </tr>
          )
        })}
      </Table>
    </>
  )
}

function ChangeLimit({ usage }: { readonly usage: LimitUsage }) {
  const { admin } = useClient()
  const { name, unit, limit, byDefault, highest } = usage
  const change = async (values: FormData) => {
    const value = numberIn(values, 'value')
    await admin.setLimit(name, value ?? null)
    return `The limit ${name} is now ${exactFormats[unit](value ?? byDefault)}.`
  }
  return (
    <Action
      label="Change"
      question={`Changes ${name}. The highest possible limit is ${exactFormats[unit](highest)}, and an empty field restores the default. A value below the present use removes nothing.`}
      fields={<NumberField label={fieldLabels[unit]} name="value" value={limit} placeholder={`${byDefault}`} />}
      run={change}
    />
  )
}
