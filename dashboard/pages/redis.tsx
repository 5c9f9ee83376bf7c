/** The keys of Redis clients, their memory by database and by user, and the scripts that cost most. */

import type { RedisKeyTotals, RedisScriptCost } from '../../client/browser.ts'
import { bytes, count } from '../format.ts'
import type { PageProps } from '../page.ts'
import { type Column, Search, Table } from '../parts/list.tsx'
import { Failure, Nothing } from '../parts/notice.tsx'
import { openTab, Tabs } from '../parts/tabs.tsx'
import { useMay } from '../permissions.ts'
import { SECOND, usePoll } from '../poll.ts'
import { KeyList } from '../redis/key-list.tsx'
import { useClient } from '../session.ts'

const totalsColumns: readonly Column[] = [
  { label: 'Keys', isNumber: true },
  { label: 'Names and values', isNumber: true },
  { label: 'Memory', isNumber: true, title: 'An estimate of the memory that keys take on each node' },
]

const scriptColumns: readonly Column[] = [
  { label: 'SHA-1' },
  { label: 'User' },
  { label: 'Calls', isNumber: true },
  { label: 'Units', isNumber: true, title: 'The metered work of all calls' },
  { label: 'Size', isNumber: true, isMinor: true },
]

export function Redis({ route }: PageProps) {
  const may = useMay()
  const tabs = [
    ...(may('read') ? [{ id: 'keys', label: 'Keys' }] : []),
    ...(may('observe') ? [{ id: 'usage', label: 'Usage' }] : []),
  ]
  const showsKeys = openTab(route, tabs)?.id === 'keys'
  return (
    <>
      <div class="title">
        <h1>Redis</h1>
        {showsKeys && <Search route={route} label="Search keys by prefix" firstPage={{ after: undefined }} />}
      </div>
      {tabs.length > 1 && <Tabs route={route} tabs={tabs} />}
      {showsKeys ? <KeyList route={route} /> : <Usage />}
    </>
  )
}

function Usage() {
  const { admin } = useClient()
  const { value, error } = usePoll(() => admin.redisUsage(), 3 * SECOND)
  return (
    <>
      <Failure error={error} />
      {value && (
        <>
          <h2>Keys by database</h2>
          {value.databases.length === 0 && <Nothing>No Redis keys, apart from queues and streams.</Nothing>}
          <Table columns={[{ label: 'Database' }, ...totalsColumns]}>
            {value.databases.map((each) => totalsRow(String(each.database), each))}
          </Table>
          {value.users.length > 0 && <h2>Keys by their last writer</h2>}
          <Table columns={[{ label: 'User' }, ...totalsColumns]}>
            {value.users.map((each) => totalsRow(each.user || '(no user)', each))}
          </Table>
          <h2>Scripts that cost most</h2>
          {value.scripts.length === 0 && <Nothing>No scripts.</Nothing>}
          <Table columns={scriptColumns}>{value.scripts.map(scriptRow)}</Table>
          <h2>Prefixes of in-memory lists and streams</h2>
          <p>{value.residentPrefixes.join(', ') || 'None.'}</p>
        </>
      )}
    </>
  )
}

function totalsRow(name: string, totals: RedisKeyTotals) {
  return (
    <tr key={name}>
      <td class="name">{name}</td>
      <td class="number">{count(totals.keys)}</td>
      <td class="number">{bytes(totals.bytes)}</td>
      <td class="number">{bytes(totals.memoryBytes)}</td>
    </tr>
  )
}

function scriptRow(script: RedisScriptCost) {
  return (
    <tr key={script.sha}>
      <td class="name">{script.sha}</td>
      <td>{script.user}</td>
      <td class="number">{count(script.calls)}</td>
      <td class="number">{count(script.units)}</td>
      <td class="number minor">{bytes(script.bytes)}</td>
    </tr>
  )
}
