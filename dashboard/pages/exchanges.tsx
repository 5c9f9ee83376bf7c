/** The list of exchanges. */
import { searching } from '../../wire/model/management/search.ts'
import { ExchangeBadges } from '../exchanges/badges.tsx'
import { DeclareExchange } from '../exchanges/declare-exchange.tsx'
import { count } from '../format.ts'
import type { PageProps } from '../page.ts'
import { type Column, listOptions, Pager, Search, Table } from '../parts/list.tsx'
import { Failure, Nothing } from '../parts/notice.tsx'
import { prefixIn, VirtualHostFilter } from '../parts/virtual-host.tsx'
import { SECOND, usePoll } from '../poll.ts'
import { linkTo } from '../route.ts'
import { useClient } from '../session.ts'

const columns: readonly Column[] = [{ label: 'Exchange' }, { label: 'Type' }, { label: 'Bindings', isNumber: true }]

export function Exchanges({ route }: PageProps) {
  const { admin } = useClient()
  const { value: exchanges, error } = usePoll(() => admin.exchanges(), 3 * SECOND)
  const { search, offset, limit } = listOptions(route, ['name'])
  const fits = searching(search)
  const found = exchanges?.filter(({ exchange }) => exchange.startsWith(prefixIn(route)) && fits(exchange))
  return (
    <>
      <div class="title">
        <h1>Exchanges</h1>
        <Search route={route} label="Search exchanges" />
        <p class="buttons">
          <DeclareExchange />
        </p>
      </div>
      <Failure error={error} />
      <VirtualHostFilter route={route} />
      <Table columns={columns}>
        {found?.slice(offset, offset + limit).map((row) => (
          <tr key={row.exchange}>
            <td class="name">
              <a href={linkTo('exchanges', row.exchange)}>{row.exchange}</a> <ExchangeBadges exchange={row} />
            </td>
            <td>{row.kind}</td>
            <td class="number">{count(row.bindings.length)}</td>
          </tr>
        ))}
      </Table>
      {found?.length === 0 && <Nothing>{search === '' ? 'There are no exchanges.' : 'No exchange matches.'}</Nothing>}
      {found !== undefined && <Pager route={route} offset={offset} total={found.length} />}
    </>
  )
}
