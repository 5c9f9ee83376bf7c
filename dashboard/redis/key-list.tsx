/** The Redis keys that the user may read, a page at a time. */
import type { RedisKey } from '../../client/browser.ts'
import { bytes, count, duration } from '../format.ts'
import { type Column, CursorPager, Table } from '../parts/list.tsx'
import { Failure, Nothing } from '../parts/notice.tsx'
import { SECOND, usePoll } from '../poll.ts'
import { linkTo, type Route } from '../route.ts'
import { useClient } from '../session.ts'

export const formNames: Readonly<Record<RedisKey['form'], string>> = {
  resident: 'in memory',
  disk: 'on disk',
  queue: 'a queue',
  stream: 'a stream',
}

const columns: readonly Column[] = [
  { label: 'Key' },
  { label: 'Type' },
  { label: 'Form', isMinor: true },
  { label: 'Length', isNumber: true, title: 'Elements, fields or entries' },
  { label: 'Size', isNumber: true, isMinor: true },
  { label: 'TTL', isNumber: true },
]

export function KeyList({ route }: { readonly route: Route }) {
  const { admin } = useClient()
  const options = { prefix: route.params.get('search') ?? '', after: route.params.get('after') ?? '' }
  const id = JSON.stringify(options)
  const { value, error } = usePoll(async () => ({ id, ...(await admin.redisKeys(options)) }), 3 * SECOND, id)
  return (
    <>
      <Failure error={error} />
      <Table columns={columns}>
        {value?.keys.map((key) => (
          <tr key={key.name}>
            <td class="name">
              <a href={linkTo('redis', key.name)}>{key.name}</a>
            </td>
            <td>{key.type ?? 'string or hash'}</td>
            <td class="minor">{formNames[key.form]}</td>
            <td class="number">{key.length === undefined ? '–' : count(key.length)}</td>
            <td class="number minor">{bytes(key.bytes)}</td>
            <td class="number">{duration(key.ttlMs)}</td>
          </tr>
        ))}
      </Table>
      {value?.keys.length === 0 && (
        <Nothing>
          {value.isIncomplete
            ? 'The search gave up among keys that you may not read. Type a longer prefix.'
            : 'No key that you may read matches.'}
        </Nothing>
      )}
      <CursorPager route={route} next={value?.id === id ? value.next : undefined} label="Pages of keys" />
    </>
  )
}
